#!/usr/bin/env bats
# The Kubernetes commands of kv-container(7), against a control plane on
# loopback. It has no kubelet, so the pods are created but never run. The
# programs are in conda-forge's kubernetes-server, kubernetes-client and etcd.

setup() {
	load ../bats/support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	type etcd kubectl kube-apiserver kube-controller-manager ||
		skip 'needs etcd, kubectl, kube-apiserver and kube-controller-manager'
	export KUBECONFIG=$PWD/kubeconfig HOME=$PWD
	ln -s "$source_dir/cmd" .
}

daemon() {
	"$@" >"$1.log" 2>&1 3>&- &
	servers+=($!)
}

start_control_plane() {
	local port token etcd

	port=$("$tests/socket" free 3 | cut -d " " -f 1)
	etcd=http://127.0.0.1:$((port + 1))
	token=$(openssl rand -hex 16)
	echo "$token,admin,1,system:masters" >tokens
	openssl genrsa -out accounts.key 2048
	daemon etcd --listen-client-urls "$etcd" --advertise-client-urls "$etcd" \
		--listen-peer-urls "http://127.0.0.1:$((port + 2))"
	daemon kube-apiserver --etcd-servers "$etcd" --secure-port "$port" --cert-dir . \
		--bind-address 127.0.0.1 --advertise-address 127.0.0.1 --endpoint-reconciler-type none \
		--token-auth-file tokens --service-account-issuer test \
		--service-account-key-file accounts.key --service-account-signing-key-file accounts.key
	kubectl config set-cluster test --server "https://127.0.0.1:$port" --certificate-authority apiserver.crt
	kubectl config set-credentials test --token "$token"
	kubectl config set-context test --cluster test --user test
	kubectl config use-context test
	eventually kubectl get --raw /readyz
	daemon kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --leader-elect=false \
		--controllers statefulset,deployment,replicaset,serviceaccount,disruption,pvc-protection
}

example() {
	"$BATS_TEST_DIRNAME/../example" kv-container.7 "$1" >"$1.sh"
	image=registry.example.com/kv:1 bash -e -o pipefail "$1.sh"
}

uid_of() { kubectl -n kv get "$1" -o 'jsonpath={.metadata.uid}'; }

# is_replaced OBJECT OLD_UID
is_replaced() {
	local uid

	uid=$(uid_of "$1") || return
	[ "$uid" != "$2" ]
}

@test "the manifest yields restricted pods, their volumes and disruption budgets" {
	start_control_plane
	kubectl create namespace kv
	example init
	example secret
	kubectl label namespace kv pod-security.kubernetes.io/{enforce,warn}=restricted
	kubectl -n kv apply --dry-run=server --validate=strict --warnings-as-errors -f cmd/install/kubernetes.yaml
	example apply
	eventually kubectl -n kv get pod/kv-{0,1,2} pvc/data-kv-{0,1,2}
	kubectl -n kv wait --for 'jsonpath={.status.expectedPods}=3' pdb/kv
	kubectl -n kv wait --for 'jsonpath={.status.expectedPods}=2' pdb/kv-proxy
	run -0 kubectl -n kv get pod kv-2 -o 'jsonpath={..hostname}.{..subdomain} {..secret.defaultMode} {..image}'
	assert_output "kv-2.kv-nodes $((0440)) registry.example.com/kv:1"

	pod=$(uid_of pod/kv-1)
	volume=$(uid_of pvc/data-kv-1)
	example replace
	eventually is_replaced pod/kv-1 "$pod"
	eventually is_replaced pvc/data-kv-1 "$volume"

	kv-cluster init -d prod --renew
	example secret
	kubectl -n kv get secret kv -o 'jsonpath={.data.server\.pem}' | base64 -d | cmp - prod/kv-0/server.pem
}

# set_ready POD True|False - as its kubelet would have, an hour ago.
set_ready() {
	jq -n --arg is "$2" '{status: {phase: "Running", conditions:
		[{type: "Ready", status: $is, lastTransitionTime: (now - 3600 | todate)}]}}' >status.json
	eventually kubectl -n kv patch pod "$1" --subresource status --patch-file status.json
}

# has_images TAGS - those of kv-0 to kv-2.
has_images() {
	[ "$(kubectl -n kv get pod kv-{0,1,2} -o 'jsonpath={..image}' | sed 's/[^ ]*://g')" = "$1" ]
}

@test "an existing StatefulSet takes the manifest, and its pods are replaced only while all are ready" {
	start_control_plane
	kubectl create namespace kv
	sed '/updateStrategy/d; s|localhost/kv|&:0|' cmd/install/kubernetes.yaml | kubectl -n kv apply -f -
	set_ready kv-0 True
	set_ready kv-1 False
	set_ready kv-2 True
	example apply
	kubectl -n kv wait --for 'jsonpath={.status.observedGeneration}=2' statefulset/kv
	"$BATS_TEST_DIRNAME/../example" kv-container.7 restart | sed s/1h/2s/ | sh
	has_images '0 0 0'
	set_ready kv-1 True
	example restart 3>&- &
	servers+=($!)
	for step in '0:1 0 0' '1:1 1 0' '2:1 1 1'; do
		eventually has_images "${step#*:}"
		set_ready "kv-${step%:*}" True
	done
	reap "${servers[-1]}"
}
