// The image and the chart in a real cluster of one node. packages/csi/README.md lists what it needs.
import { readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { type CsiClient, csiClient } from '@ashlar/csi'
import { BIN, READ_WRITE_MANY, succeed, until } from '@ashlar/testkit'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { clusterObstacle, KubernetesCluster } from '../support/kubernetes/cluster.ts'
import { describeFields } from '../support/kubernetes/schema.ts'

const MIB = 1024 ** 2
const WAIT_MS = 150_000
/** A directory with csi-provisioner and csi-resizer. Without it, the test makes their calls. */
const SIDECARS = process.env['ASHLAR_CSI_SIDECARS']
/** GlusterFS has the default port and directories. */
const ASHLAR =
  'export ASHLAR_WORKDIR=/var/lib/ashlar ASHLAR_RUNDIR=/run/ashlar ASHLAR_LOGDIR=/var/log/ashlar ASHLAR_PORT=24107'
const CHART = `${BIN}/../integrations/kubernetes`
const accessModes = ['ReadWriteMany']
const part = (name: string) => `-n ashlar -l app.kubernetes.io/component=${name}`

// CI lists this file's tests without having Kubernetes, so `skipReason` would fail there.
const obstacle = clusterObstacle()
if (obstacle !== undefined) process.stderr.write(`skipping tests of Kubernetes: ${obstacle}\n`)

describe.skipIf(obstacle !== undefined)('Kubernetes', { timeout: 400_000 }, () => {
  let cluster: KubernetesCluster
  let controller: CsiClient | undefined
  const volumeId = 'ashlar/shared'
  const sh = (script: string, input?: string) => cluster.sh(script, input)
  const exec = (pod: string, script: string) => cluster.exec(pod, script)
  const worker = () => sh(`pgrep -f -- '--subdir-moun[t]=/kubernetes'`)
  const size = async () => Number(await exec('root', `df -Pm /data | awk 'NR == 2 { print $2 }'`))
  const rolledOut = (name: string) => sh(`kubectl -n ashlar rollout status --timeout=150s ${name}`)

  async function createPod(name: string, claim: object, securityContext = {}, resources = {}) {
    const volumeMounts = [
      { name: 'data', mountPath: '/data' },
      { name: 'data', mountPath: '/sub', subPath: 'sub' },
    ]
    const containers = [
      { name, image: 'localhost/base:1', imagePullPolicy: 'Never', volumeMounts, resources },
    ]
    await cluster.create('Pod', name, {
      spec: {
        securityContext,
        containers,
        terminationGracePeriodSeconds: 1,
        volumes: [{ name: 'data', persistentVolumeClaim: claim }],
      },
    })
  }

  async function startPod(...args: Parameters<typeof createPod>) {
    await createPod(...args)
    await sh(`kubectl wait --for=condition=Ready --timeout=120s pod/${args[0]}`)
  }

  async function provisionDirectly() {
    const pod = await sh(
      `kubectl get pod ${part('controller')} -o jsonpath={.items[0].metadata.uid}`,
    )
    const socket = join(cluster.home, 'csi.sock')
    symlinkSync(`lib/kubelet/pods/${pod}/volumes/kubernetes.io~empty-dir/socket/csi.sock`, socket)
    controller = csiClient(socket)
    await until('the controller replies', WAIT_MS, () => controller!.Probe({}))
    await controller.CreateVolume({
      name: 'shared',
      capacityRange: { requiredBytes: 16 * MIB },
      volumeCapabilities: [READ_WRITE_MANY],
    })
    const csi = {
      driver: 'csi.ashlar',
      volumeHandle: volumeId,
      nodeStageSecretRef: { namespace: 'ashlar', name: 'credentials' },
    }
    await cluster.create('PersistentVolume', 'shared', {
      spec: {
        accessModes,
        csi,
        storageClassName: 'ashlar',
        capacity: { storage: '16Mi' },
        mountOptions: ['noexec'],
      },
    })
  }

  beforeAll(async () => {
    cluster = new KubernetesCluster()
    await cluster.ready()
    await sh(
      `node ${BIN}/../packaging/image.mjs --base localhost/base:1 --tag localhost/ashlar:1 ${process.env['ASHLAR_IMAGE_FLAGS'] ?? ''}`,
    )
    await cluster.load('ashlar:1')
    for (const name of ['csi-provisioner', 'csi-resizer']) {
      const lines =
        SIDECARS === undefined
          ? ['ENTRYPOINT ["sh", "-c", "sleep 86400", "sh"]']
          : [`COPY ${name} /`, `ENTRYPOINT ["/${name}"]`]
      await cluster.image(`${name}:1`, SIDECARS ?? 'cni', ['FROM localhost/base:1', ...lines])
    }
    const ashlar = {
      servers: ['server1'],
      port: 24107,
      volume: 'gv0',
      tokenSecret: 'token',
      credentialsSecret: 'credentials',
      mountOptions: ['noexec', 'require-tls'],
    }
    const sidecars = {
      repository: 'localhost',
      provisioner: 'csi-provisioner:1',
      resizer: 'csi-resizer:1',
    }
    await sh(
      `cat > values.json; mkdir bricks; ${ASHLAR}; glusterd
      gluster volume create gv0 replica 3 10.99.0.1:$HOME/bricks/{1,2,3} force
      gluster volume start gv0; gluster volume quota gv0 enable; gluster volume secure gv0 on; gluster api enable
      gluster api token create kubernetes quota gv0 | tail -n 1 > token
      gluster client create kubernetes gv0 > credentials
      kubectl create namespace ashlar
      kubectl -n ashlar create secret generic token --from-file=token --from-file=ca.crt=/var/lib/ashlar/api-ca.pem
      kubectl -n ashlar create secret generic credentials --from-file=credentials
      helm install ashlar ${CHART} -n ashlar -f values.json`,
      JSON.stringify({
        image: 'localhost/ashlar:1',
        imagePullPolicy: 'Never',
        sidecars,
        hostAliases: [{ ip: '10.99.0.1', hostnames: ['server1'] }],
        stores: { ashlar },
      }),
    )
  }, 900_000)
  afterEach(async ({ task }) => {
    if (task.result?.state !== 'fail') return
    process.stderr.write(
      await sh(
        'kubectl get pod -A; kubectl events -A --types=Warning; tail -n 25 /var/log/pods/ashlar_*/*/*.log || true',
      ),
    )
  })
  afterAll(() => cluster?.stop())

  test('two pods share a claim, reach its limit, and go on after it grows', async () => {
    await rolledOut('deployment/ashlar-csi-controller')
    await rolledOut('daemonset/ashlar-csi-node')
    if (SIDECARS === undefined) await provisionDirectly()
    await cluster.create('PersistentVolumeClaim', 'shared', {
      spec: {
        accessModes,
        storageClassName: 'ashlar',
        resources: { requests: { storage: '16Mi' } },
      },
    })
    await startPod(
      'user',
      { claimName: 'shared' },
      { runAsUser: 1000, runAsGroup: 1000, fsGroup: 2000, fsGroupChangePolicy: 'OnRootMismatch' },
    )
    await startPod('root', { claimName: 'shared' })
    await exec('user', 'echo hello > /sub/note')
    expect(await exec('root', 'cat /data/sub/note; stat -c %u:%g /sub/note')).toBe(
      'hello\n1000:2000',
    )
    expect(await size()).toBe(16)
    const fill = (pod: string) =>
      exec(pod, 'dd if=/dev/zero of=$(mktemp -p /data) bs=1M count=20 conv=fsync')
    for (const pod of ['user', 'root']) await expect(fill(pod)).rejects.toThrow('quota exceeded')

    if (controller === undefined)
      await sh(`kubectl patch pvc shared -p '{"spec": {"resources": {"requests": {"storage": "128Mi"}}}}'
        kubectl wait --for=jsonpath={.status.capacity.storage}=128Mi --timeout=90s pvc/shared`)
    else
      await controller.ControllerExpandVolume({
        volumeId,
        capacityRange: { requiredBytes: 128 * MIB },
      })
    expect(await size()).toBe(128)
    for (const pod of ['user', 'root']) await fill(pod)
    await until('kubelet reports the size', WAIT_MS, async () => {
      const metrics = await sh('kubectl get --raw /api/v1/nodes/server1/proxy/metrics')
      return (
        Number(/^kubelet_volume_stats_capacity_bytes\S+ (.*)/m.exec(metrics)?.[1]) === 128 * MIB
      )
    })
  })

  test('a writer with a lock gets no error from a rolling restart, nor when the pod is deleted', async () => {
    const writing = exec(
      'user',
      `exec 3>> /sub/log; flock 3; n=0
      until [ -e /tmp/stop ]; do n=$((n + 1)); echo $n >&3; usleep 20000; done; sync /sub/log; echo $n`,
    ).catch(String)
    await until('the writer runs', WAIT_MS, () => exec('root', 'test -s /sub/log'))
    for (const command of [
      '-n ashlar rollout restart daemonset/ashlar-csi-node',
      `delete pod --wait=false ${part('node')}`,
    ]) {
      const [pid, pod] = [await worker(), await sh(`kubectl get pod ${part('node')} -o name`)]
      await sh(`kubectl ${command}; kubectl -n ashlar wait --for=delete --timeout=120s ${pod}`)
      await rolledOut('daemonset/ashlar-csi-node')
      expect(await worker()).not.toBe(pid)
      expect(await exec('root', 'flock -n /sub/log true || echo locked')).toBe('locked')
    }
    await exec('user', 'touch /tmp/stop')
    expect(await writing).toMatch(/^\d+$/)
    expect(await exec('root', 'cat /sub/log')).toBe(await sh(`seq ${await writing}`))
  })

  test.each([
    ['mount', worker],
    ['plug-in', () => sh(`pgrep -f 'ashlar csi nod[e]'`)],
  ])('the same pod goes on after kill -9 of the %s', async (name, find) => {
    const before = await worker()
    await sh(`kill -9 ${await find()}`)
    await until('the worker ends', WAIT_MS, () => sh(`test ! -e /proc/${before}/exe`))
    expect(await exec('user', `cat /sub/note; echo on > /data/${name}; cat /data/${name}`)).toBe(
      'hello\non',
    )
    expect(await sh('kubectl get pod user -o jsonpath={..restartCount}')).toBe('0')
  })

  test('a new pod gets the claim read-only, as the node does', async () => {
    await startPod('reader', { claimName: 'shared', readOnly: true })
    await expect(exec('reader', 'touch /data/file')).rejects.toThrow('Read-only')
    expect(await sh('cat /proc/mounts')).toMatch(/\/mount fuse.glusterfs ro,noexec/)
  })

  test('a rollout evicts no pod from a node whose processors are all requested', async () => {
    const total = Number(await sh('kubectl get node server1 -o jsonpath={.status.allocatable.cpu}'))
    const used = await sh(`kubectl describe node server1 | awk '$1 == "cpu" { print $2 + 0 }'`)
    const requests = { cpu: `${total * 1000 - Number(used)}m` }
    await startPod('big', { claimName: 'shared' }, {}, { requests })
    await sh('kubectl -n ashlar rollout restart daemonset/ashlar-csi-node')
    await rolledOut('daemonset/ashlar-csi-node')
    expect(await sh('kubectl events -A')).not.toContain('Preempted')
    await sh('kubectl delete pod big')
  })

  test("an upgrade changes a store's immutable settings, and otherwise keeps its class", async () => {
    const upgrade = `helm upgrade ashlar ${CHART} -n ashlar -f values.json`
    const storageClass = async () => JSON.parse(await sh('kubectl get sc ashlar -o json'))
    const { uid } = (await storageClass()).metadata
    await sh(upgrade)
    expect((await storageClass()).metadata.uid).toBe(uid)
    await sh(
      `${upgrade} --set stores.ashlar.parameters.onDelete=archive,stores.ashlar.reclaimPolicy=Retain`,
    )
    expect(await storageClass()).toMatchObject({
      reclaimPolicy: 'Retain',
      parameters: { store: 'ashlar', onDelete: 'archive' },
    })
    await sh(upgrade)
    expect((await storageClass()).parameters).not.toHaveProperty('onDelete')
    expect(await exec('user', 'cat /sub/note')).toBe('hello')
  })

  test("an abnormal condition and its end are among the claim's events", async () => {
    const shows = (pattern: RegExp) =>
      until(`the event ${pattern}`, WAIT_MS, async () =>
        pattern.test(await sh('kubectl describe pvc shared')),
      )
    const holders = (selector: string) =>
      sh(
        `kubectl -n ashlar patch ds ashlar-csi-holder -p '{"spec": {"template": {"spec": {"nodeSelector": {"absent": ${selector}}}}}}'`,
      )
    await holders('"yes"')
    await shows(/VolumeConditionAbnormal.*no holder/)
    await holders('null')
    await shows(/no holder.*VolumeConditionNormal/s)
  })

  test('deleting the claim leaves no mount and no file', async () => {
    await sh('kubectl delete pod user root reader; kubectl delete pvc shared')
    await controller?.DeleteVolume({ volumeId })
    await until(
      'all is removed',
      WAIT_MS,
      async () =>
        (await sh('find bricks/1/kubernetes -mindepth 2; ls /run/ashlar-csi/volumes')) === '',
    )
    expect(await sh('cat /proc/mounts')).not.toContain('fuse.glusterfs')
    if (controller === undefined)
      await until(
        'the volume is deleted',
        WAIT_MS,
        async () => (await sh('kubectl get pv -o name')) === '',
      )
    expect(await sh(`kubectl logs ${part('controller')} --all-containers --tail=-1`)).not.toContain(
      'forbidden',
    )
  })

  test('a converted in-tree volume of a GlusterFS pool keeps its claim and its files', async () => {
    await sh(`PATH=/usr/sbin:$PATH; glusterd; gluster volume create old 10.99.0.1:$HOME/bricks/old force; gluster volume start old
      mkdir old; glusterfs -s 10.99.0.1 --volfile-id old $HOME/old; mkdir old/web; echo kept > old/web/file; umount old`)
    const requests = { storage: '1Gi' }
    await cluster.create('Endpoints', 'gluster', {
      subsets: [{ addresses: [{ ip: '10.99.0.1' }], ports: [{ port: 1 }] }],
    })
    await cluster.create('PersistentVolume', 'old', {
      spec: {
        accessModes,
        capacity: requests,
        glusterfs: { endpoints: 'gluster', path: 'old/web' },
      },
    })
    await cluster.create('PersistentVolumeClaim', 'old', {
      spec: { accessModes, storageClassName: '', resources: { requests } },
    })
    const bound = 'kubectl wait --for=jsonpath={.status.phase}=Bound --timeout=90s pvc/old'
    const manual = readFileSync(`${BIN}/../docs/kubernetes.md`, 'utf8')
    const [, steps] = /## From in-tree volumes.*?```sh\n(.*?)```/s.exec(manual)!
    await sh(`${bound}\n${steps}${bound}`)
    await startPod('old', { claimName: 'old' })
    expect(await exec('old', 'echo more >> /data/file; cat /data/file')).toBe('kept\nmore')
  })

  test("a pod does not start if the plug-in has another path to kubelet's directory", async () => {
    await sh(`kubectl delete pod old; ln -s kubelet /var/lib/alias
      helm upgrade ashlar ${CHART} -n ashlar -f values.json --set kubeletDirectory=/var/lib/alias`)
    await rolledOut('daemonset/ashlar-csi-node')
    await createPod('unseen', { claimName: 'old' })
    await until('an event names the value', WAIT_MS, async () =>
      (await sh('kubectl events --for pod/unseen')).includes(
        'kubeletDirectory to /var/lib/kubelet',
      ),
    )
    expect(await sh('kubectl get pod unseen -o jsonpath={.status.phase}')).toBe('Pending')
  })
})

describe.skipIf(obstacle !== undefined)('without a cluster', () => {
  test("the driver's messages agree with kubelet's schemas", async () => {
    const kubelet = (await succeed('sh', ['-c', 'command -v kubelet'])).trim()
    const { ours, theirs } = describeFields(readFileSync(kubelet))
    expect(ours.length).toBeGreaterThan(100)
    expect(ours).toEqual(theirs)
  })

  test('the chart needs only an image for static volumes, and names a wrong value', async () => {
    const render = (values: string) =>
      succeed('helm', ['template', CHART, '--kube-version=1.26.0', '--set', values])
    expect((await render('image=a')).match(/(?<=^kind: ).*/gm)).toEqual([
      'ServiceAccount',
      'ConfigMap',
      'ClusterRole',
      'ClusterRoleBinding',
      'DaemonSet',
      'DaemonSet',
      'CSIDriver',
    ])
    await expect(render('image=')).rejects.toThrow('Set image')
    await expect(render('image=a,stores.a.server=b')).rejects.toThrow('servers')
  })

  test('on OpenShift the chart fixes no uid, and lets the node pods be privileged', async () => {
    const values =
      'image=a,sidecars.repository=b,stores.a.servers={c},stores.a.volume=d,stores.a.tokenSecret=e'
    const render = (...flags: string[]) =>
      succeed('helm', ['template', CHART, '--set', values, ...flags])
    const [plain, openShift] = [
      await render(),
      await render('--api-versions=security.openshift.io/v1'),
    ]
    expect(plain.match(/runAsUser|securitycontextconstraints/g)).toEqual(['runAsUser'])
    expect(openShift.match(/runAsUser|securitycontextconstraints/g)).toEqual([
      'securitycontextconstraints',
    ])
  })
})
