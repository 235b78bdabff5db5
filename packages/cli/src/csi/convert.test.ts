import { convertVolumes } from '@ashlar/csi'
import { expect, test } from 'vitest'
import { parseOptions } from './main.ts'

const endpoints = (namespace: string, ip: string) => ({
  kind: 'Endpoints',
  metadata: { name: 'gluster', namespace },
  subsets: [{ addresses: [{ ip }] }],
})
const volume = (spec: object = {}, annotations = {}) => ({
  kind: 'PersistentVolume',
  metadata: { name: 'old', uid: '1', finalizers: ['kubernetes.io/pv-protection'], annotations },
  spec: {
    accessModes: ['ReadOnlyMany', 'ReadWriteMany'],
    glusterfs: { endpoints: 'gluster', path: '/gv0/web', readOnly: true },
    ...spec,
  },
})
const BOTH = [endpoints('a', '192.0.2.1'), endpoints('b', '192.0.2.2')]

function convert(items: object[], warnings: string[] = []) {
  return convertVolumes(JSON.stringify({ items }), parseOptions, text => warnings.push(text))
}

test('keeps the binding, the options and the gid, and retains the data', () => {
  const claimRef = { namespace: 'b', name: 'web', uid: '2' }
  const gid = { 'pv.beta.kubernetes.io/gid': '2000' }
  const old = volume(
    {
      capacity: { storage: '1Gi' },
      claimRef: { ...claimRef, resourceVersion: '7' },
      persistentVolumeReclaimPolicy: 'Delete',
      mountOptions: ['acl,log-file=/log', 'backup-volfile-servers=x:y', 'server-port=24107'],
    },
    { ...gid, 'pv.kubernetes.io/provisioned-by': 'kubernetes.io/glusterfs' },
  )
  const warnings: string[] = []
  const volumeAttributes = { servers: '192.0.2.2,x,y', port: '24107', volume: 'gv0', path: '/web' }
  expect(convert([old, volume({ glusterfs: undefined }), ...BOTH], warnings)).toEqual({
    apiVersion: 'v1',
    kind: 'List',
    items: [
      {
        apiVersion: 'v1',
        kind: 'PersistentVolume',
        metadata: { name: 'old', annotations: gid },
        spec: {
          capacity: { storage: '1Gi' },
          claimRef,
          accessModes: ['ReadWriteMany', 'ReadOnlyMany'],
          persistentVolumeReclaimPolicy: 'Retain',
          mountOptions: ['acl'],
          csi: { driver: 'csi.ashlar', volumeHandle: 'old', readOnly: true, volumeAttributes },
        },
      },
    ],
  })
  expect(warnings).toEqual([expect.stringContaining('Retain'), expect.stringContaining('log-file')])
})

test('names the volume that it cannot convert', () => {
  expect(() => convert([volume()])).toThrow('old: the Endpoints */gluster are not in the input')
  expect(() => convert([volume(), ...BOTH])).toThrow('several namespaces')
  expect(() =>
    convert([volume({ glusterfs: { endpoints: 'gluster', path: 'gv0/..' } }), BOTH[0]!]),
  ).toThrow('old: the volume attribute path')
  expect(() => convert(BOTH)).toThrow('no PersistentVolume')
  expect(() => convertVolumes('text', parseOptions, () => {})).toThrow('not Kubernetes manifests')
  expect(() => convertVolumes('a: 1\nb: [', parseOptions, () => {})).toThrow('at line 2')
})

test('reads several documents of YAML, as Kubernetes does', () => {
  const manifests = `---
# Only a comment
---
kind: Kustomization
---
kind: List
items:
  - {kind: Endpoints, metadata: {name: gluster}, subsets: [{addresses: [{ip: 192.0.2.1}]}]}
---
kind: PersistentVolume
metadata: {name: web, labels: {since: 2021-03-04}}
spec:
  accessModes: [ReadWriteMany]
  glusterfs: {endpoints: gluster, endpointsNamespace: shop, path: gv0, readOnly: yes}
`
  const csi = { readOnly: true, volumeAttributes: { servers: '192.0.2.1', volume: 'gv0' } }
  expect(convertVolumes(manifests, parseOptions, () => {})).toMatchObject({
    items: [{ metadata: { labels: { since: '2021-03-04' } }, spec: { csi } }],
  })
})

test('takes a key without a value for absent, as in the output of a template', () => {
  const manifests = `kind: Service
spec:
---
kind: Endpoints
metadata: {name: gluster, namespace: }
subsets: [{addresses: [{ip: 192.0.2.1}], notReadyAddresses: }]
---
kind: PersistentVolume
metadata:
  name: web
  annotations:
  labels:
spec:
  accessModes: [ReadWriteMany]
  mountOptions:
  glusterfs: {endpoints: gluster, path: gv0}
`
  expect(convertVolumes(manifests, parseOptions, () => {})).toMatchObject({
    items: [{ spec: { csi: { volumeAttributes: { servers: '192.0.2.1' } } } }],
  })
  expect(() => convertVolumes(`${manifests}---\n${manifests}`, parseOptions, () => {})).toThrow(
    'twice',
  )
})
