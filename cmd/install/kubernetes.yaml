# Three Raft nodes, and a proxy in front of the leader. kv-container(7) shows
# how to create the Secret "kv", and how to set the image.
apiVersion: v1
kind: Service
metadata:
  name: kv-nodes
spec:
  clusterIP: None
  # No node is ready until it has found the others.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: kv}
  ports:
    - {name: kv, port: 65432}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
spec:
  serviceName: kv-nodes
  replicas: 3
  # The cluster forms when all nodes run.
  podManagementPolicy: Parallel
  # With that policy, a rolling update deletes a pod although another is not
  # ready. kv-container(7) shows how to replace them in turn.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  # DNS may return a pod's old address for 30 seconds.
  minReadySeconds: 35
  selector:
    matchLabels: {app.kubernetes.io/name: kv}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kv}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65432
        runAsGroup: 65432
        fsGroup: 65432
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {app.kubernetes.io/name: kv}
      containers:
        - name: kv
          image: localhost/kv
          imagePullPolicy: IfNotPresent
          args:
            - --node=$(POD)
            - --members=kv-0=kv-0.$(DOMAIN):65432,kv-1=kv-1.$(DOMAIN):65432,kv-2=kv-2.$(DOMAIN):65432
            # The pod's name may not resolve yet, or still to its old address.
            - --host=$(POD_IP)
            # For "kubectl port-forward".
            - --host=127.0.0.1
            - --secret-file=/etc/kv/secret
            - --users=/etc/kv/users
            - --tls-cert=/etc/kv/server.pem
            - --tls-key=/etc/kv/server.key
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: kv-nodes.$(NAMESPACE).svc.cluster.local}
            # For "kubectl exec".
            - {name: KV_ADDR, value: "tls:kv-0.$(DOMAIN):65432,tls:kv-1.$(DOMAIN):65432,tls:kv-2.$(DOMAIN):65432"}
            - {name: KV_CA, value: /etc/kv/ca.pem}
            - {name: KV_TOKEN_FILE, value: /etc/kv/admin.token}
          ports:
            - {name: kv, containerPort: 65432}
          # Recovery of a large store gets an hour.
          startupProbe:
            httpGet: {scheme: HTTPS, port: kv, path: /livez}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: {scheme: HTTPS, port: kv, path: /livez}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: kv, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 2
          # kv-serve derives --max-memory from the limit.
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: credentials, mountPath: /etc/kv, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        # kv refuses secrets with the default mode, 0644.
        - {name: credentials, secret: {secretName: kv, defaultMode: 0440}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: kv}
---
# This cannot select the leader by readiness: followers that are never ready
# would block updates and evictions.
apiVersion: v1
kind: Service
metadata:
  name: kv
spec:
  selector: {app.kubernetes.io/name: kv-proxy}
  ports:
    - {name: redis, port: 6379}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kv-proxy
data:
  haproxy.cfg: |
    global
        # The default follows the limit on open files, and can exhaust memory.
        maxconn 4000
        # A proxy that is stopping no longer checks which node leads.
        hard-stop-after 1s
    resolvers cluster
        parse-resolv-conf
        # Keep the last known addresses while DNS is down.
        hold timeout 1d
        hold refused 1d
        hold other 1d
    listen kv
        # IPv4 or IPv6. Binding to "::" fails on a kernel without IPv6.
        bind "${POD_IP}:6379"
        # For "kubectl port-forward".
        bind 127.0.0.1:6379
        mode tcp
        timeout connect 1s
        timeout check 500ms
        timeout client 1h
        timeout server 1h
        retries 0
        option httpchk GET /leader
        tcp-request connection reject unless { nbsrv(kv) eq 1 }
        default-server check inter 100ms fastinter 10ms fall 5 rise 1
        default-server on-marked-down shutdown-sessions
        # A client's TLS passes through to the node.
        default-server check-ssl ca-file /etc/kv/ca.pem
        default-server resolvers cluster resolve-prefer ipv4 init-addr none
        server kv-0 "kv-0.${DOMAIN}:65432"
        server kv-1 "kv-1.${DOMAIN}:65432"
        server kv-2 "kv-2.${DOMAIN}:65432"
    frontend probe
        bind "${POD_IP}:8404"
        mode http
        timeout client 5s
        monitor-uri /readyz
        monitor fail if !{ nbsrv(kv) eq 1 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kv-proxy
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: kv-proxy}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kv-proxy}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 99
        runAsGroup: 99
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: haproxy
          image: docker.io/library/haproxy:3.0
          command: [haproxy, -W, -db, -f, /etc/haproxy/haproxy.cfg]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: kv-nodes.$(NAMESPACE).svc.cluster.local}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: probe, containerPort: 8404}
          readinessProbe:
            httpGet: {scheme: HTTP, port: probe, path: /readyz}
            periodSeconds: 2
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/haproxy, readOnly: true}
            - {name: ca, mountPath: /etc/kv, readOnly: true}
      volumes:
        - {name: config, configMap: {name: kv-proxy}}
        - {name: ca, secret: {secretName: kv, items: [{key: ca.pem, path: ca.pem}]}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv-proxy
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: kv-proxy}
