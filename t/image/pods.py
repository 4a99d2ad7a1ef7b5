"""pods - runs the pods of the manifest as a kubelet would: each with its own
network namespace, a new address at each start, a DNS name, and its volumes.

The caller is root in private network, mount and PID namespaces, and the
current directory is temporary. Nothing needs to be cleaned up.
"""

import http.client
import itertools
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
from pathlib import Path

import yaml

TREE = Path(__file__).resolve().parents[2]
MANIFEST = {(o['kind'], o['metadata']['name']): o for o in yaml.safe_load_all(
    (TREE / 'cmd/install/kubernetes.yaml').read_text())}
NAMESPACE = 'kv'
SUFFIX = f'{NAMESPACE}.svc.cluster.local'
GATEWAY = '10.0.0.1'
serial = itertools.count(2)


def run(*words, **options):
    return subprocess.check_output(words, text=True, **options).strip()


def shell(script):
    return run('sh', '-ec', script)


class Network:
    """A bridge and its DNS server."""

    def __init__(self):
        self.use_resolver(GATEWAY)
        shell(f'''mount --bind resolv.conf /etc/resolv.conf
            mkdir -p names /run/netns
            mount -t tmpfs none /run/netns
            ip link set lo up
            ip link add pods up address 02:00:00:00:00:01 type bridge
            ip address add {GATEWAY}/24 dev pods
            dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ \\
                --user=root --addn-hosts="$PWD/names" \\
                --log-facility="$PWD/dns.out" --pid-file="$PWD/dns.pid"''')

    def use_resolver(self, address):
        Path('resolv.conf').write_text(
            f'nameserver {address}\noptions ndots:5\n'
            f'search {SUFFIX} svc.cluster.local cluster.local\n')

    def publish(self, name, address):
        Path('names', name).write_text(f'{address} {name}\n')
        os.kill(int(Path('dns.pid').read_text()), signal.SIGHUP)


class Pod:
    def __init__(self, name, workload, secrets):
        self.name, self.workload = name, workload['spec']
        self.template = self.workload['template']
        self.spec = self.template['spec']
        self.container, = self.spec['containers']
        self.security = self.spec['securityContext']
        self.home = Path(name).resolve()
        self.root = run('buildah', 'from', '--pull-never',
                        '--ulimit=nofile=1024:16384', self.container['image'])
        # Buildah 1.28 would prefer its own anonymous volume to --volume.
        run('buildah', 'config', '--volume=/data-', self.root)
        for volume in self.spec['volumes']:
            self.fill(volume, secrets)
        self.claims = [self.home / claim['metadata']['name'] for claim in
                       self.workload.get('volumeClaimTemplates', [])]
        self.format_disks()

    def fill(self, volume, secrets):
        """The files belong to root, and are reached by symbolic links."""
        directory = self.home / volume['name']
        (directory / '..data').mkdir(parents=True)
        if source := volume.get('secret'):
            files = secrets[source['secretName']]
        elif source := volume.get('configMap'):
            files = MANIFEST['ConfigMap', source['name']]['data']
        else:
            directory.chmod(0o777)
            return
        if 'items' in source:
            files = {i['path']: files[i['key']] for i in source['items']}
        for name, text in files.items():
            file = directory / '..data' / name
            file.write_text(text)
            file.chmod(source.get('defaultMode', 0o644))
            os.chown(file, 0, self.security.get('fsGroup', 0))
            (directory / name).symlink_to(f'..data/{name}')

    def format_disks(self):
        for claim in self.claims:
            shell(f'rm -f {claim}.img; mkfs.ext4 -q {claim}.img 2G')

    def attach_disks(self):
        """The descriptors stay open, so that the next attachment gets another
        device number, as on another machine."""
        for claim in self.claims:
            device = run('losetup', '--find', '--show', f'{claim}.img')
            os.open(device, os.O_RDONLY)
            shell(f'''losetup --detach {device}  # deferred to the last close
                mkdir -p {claim}
                mount {device} {claim}
                chgrp -R {self.security['fsGroup']} {claim}
                chmod -R ug+rwX {claim}
                chmod g+s {claim}''')

    def expand(self, text):
        return re.sub(r'\$\((\w+)\)', lambda m: self.env[m[1]], text)

    def command(self, *words):
        """The command line that runs `words` in the container."""
        return ['nsenter', f'--net=/run/netns/{self.link}', 'buildah', 'run',
                '--isolation=chroot', '--cap-drop=all',
                '--user={runAsUser}:{runAsGroup}'.format(**self.security),
                *(f'--env={name}={value}' for name, value in self.env.items()),
                *(f'--volume={self.home / m["name"]}:{m["mountPath"]}:'
                  + ('ro' if m.get('readOnly') else 'rw')
                  for m in self.container['volumeMounts']),
                '--', self.root, *words]

    def start(self, address=None):
        number = next(serial)
        self.link, self.address = f'pod{number}', address or f'10.0.0.{number}'
        subnet = '64 nodad' if ':' in self.address else '24'
        shell(f'''pod={self.link}
            ip netns add $pod
            ip link add $pod up master pods type veth peer eth0 netns $pod
            ip -n $pod address add {self.address}/{subnet} dev eth0
            ip netns exec $pod sysctl -q net.ipv4.conf.eth0.arp_notify=1
            ip -n $pod link set eth0 up
            ip -n $pod link set lo up''')
        self.attach_disks()
        fields = {'metadata.name': self.name, 'metadata.namespace': NAMESPACE,
                  'status.podIP': self.address}
        self.env = {}
        for v in self.container['env']:
            self.env[v['name']] = (
                self.expand(v['value']) if 'value' in v
                else fields[v['valueFrom']['fieldRef']['fieldPath']])
        image = json.loads(run('buildah', 'inspect', self.root))['OCIv1']
        words = self.container.get('command') or image['config']['Entrypoint']
        words = map(self.expand, words + self.container.get('args', []))
        with open(f'{self.name}.log', 'a') as log:
            self.process = subprocess.Popen(
                self.command(*words), stdin=subprocess.DEVNULL, stdout=log,
                stderr=log)

    def stop(self, crash):
        """A machine that crashes closes no connection."""
        if crash:
            run('ip', 'link', 'set', self.link, 'down')
        for pid in run('ip', 'netns', 'pids', self.link).split():
            if Path(f'/proc/{pid}/comm').read_text() == 'kv-serve\n':
                os.kill(int(pid), signal.SIGKILL if crash else signal.SIGTERM)
                break
        assert (self.process.wait(30) != 0) == crash
        run('ip', 'link', 'delete', self.link)
        for claim in self.claims:
            device = run('findmnt', '-no', 'SOURCE', claim)
            run('umount', claim)
            # This unmounts the copies in the other containers' namespaces. A
            # disk that stayed mounted there would be corrupted.
            claim.rmdir()
            os.close(os.open(device, os.O_EXCL))

    def probe(self, kind, path=None):
        """A kubelet verifies no certificate, and has no token."""
        assert self.process.poll() is None, f'{self.name} has exited'
        get = self.container[kind + 'Probe']['httpGet']
        port, = (p['containerPort'] for p in self.container['ports']
                 if p['name'] == get['port'])
        if get['scheme'] == 'HTTPS':
            connection = http.client.HTTPSConnection(
                self.address, port, timeout=5,
                context=ssl._create_unverified_context())
        else:
            connection = http.client.HTTPConnection(self.address, port, 5)
        try:
            connection.request('GET', path or get['path'])
            return connection.getresponse().status == 200
        except OSError:
            return False
        finally:
            connection.close()

    def is_in(self, service):
        labels = self.template['metadata']['labels']
        return service['spec']['selector'].items() <= labels.items()


def build_images(build):
    """This machine's HAProxy stands in for the image that a cluster pulls."""
    def image(*key):
        spec = MANIFEST[key]['spec']['template']['spec']
        return spec['containers'][0]['image']

    Path('storage.conf').write_text(
        f'[storage]\ndriver="vfs"\ngraphroot="{Path.cwd()}/images"\n'
        f'runroot="{Path.cwd()}/run"\n')
    os.environ['CONTAINERS_STORAGE_CONF'] = os.path.abspath('storage.conf')
    run(TREE / 'cmd/install/image', build, image('StatefulSet', 'kv'))
    shell(f'''program={shutil.which('haproxy')}
        new=$(buildah from scratch)
        root=$(buildah mount $new)
        install -D $program $root/usr/bin/haproxy
        cp --parents /etc/ld.so.cache \\
            $(ldd $program | grep -o '/[^ ]*') $root
        buildah commit --quiet $new {image('Deployment', 'kv-proxy')}''')
