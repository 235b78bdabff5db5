import { expect, test } from 'vitest'
import { requireParent, requirePropagation } from './kubelet-paths.ts'

test.each(['plugins/kubernetes.io/csi/csi.ashlar/1/globalmount', 'pods/1/volumes/a/b/mount'])(
  'a missing %s names the value to set',
  below => {
    expect(() => requireParent(`/no/kubelet/${below}`)).toThrow(
      /kubeletDirectory to \/no\/kubelet$/,
    )
  },
)

test('the nearest mount above a path must be shared', () => {
  const mountinfo = `1 0 0:1 / / rw shared:1 - overlay overlay rw
2 1 8:1 /k /my\\040kubelet rw master:3 shared:2 - ext4 /dev/a rw
3 1 8:1 /p /private rw master:3 - ext4 shared:4 rw
4 3 0:9 / /private/target rw shared:5 - fuse.glusterfs gv0 rw
`
  requirePropagation('/my kubelet/pods/1', mountinfo)
  expect(() => requirePropagation('/private/target', mountinfo)).toThrow('Bidirectional')
})
