/**
 * Checks that kubelet will see a mount at its path. Otherwise the mount would exist only in the plug-in's
 * container, and the pod would write to the empty directory on the node's disk.
 */

import { existsSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { unescapePath } from '@ashlar/fuse'
import { CsiError } from '../grpc/status.ts'

/** What follows kubelet's root directory in a staging path or a target path. */
const BELOW_ROOT = /\/(plugins\/kubernetes\.io\/csi|pods\/[^/]+\/volumes)\/.*/

/** kubelet creates the parent of each path (CSI 1.x, NodeStageVolume and NodePublishVolume). */
export function requireParent(path: string): void {
  if (existsSync(dirname(path))) return
  const root = BELOW_ROOT.test(path) ? path.replace(BELOW_ROOT, '') : "kubelet's --root-dir"
  throw new CsiError(
    'FAILED_PRECONDITION',
    `the plug-in does not see kubelet's directory ${dirname(path)}. Set the chart's value kubeletDirectory to ${root}`,
  )
}

/** A new mount reaches other namespaces only below a shared mount (mount_namespaces(7)). */
export function requirePropagation(
  path: string,
  mountinfo = readFileSync('/proc/self/mountinfo', 'utf8'),
): void {
  const above = mountinfo
    .split('\n')
    .map(line => line.split(' '))
    .map(([, , , , point = '', ...rest]) => ({ point: unescapePath(point), rest }))
    .filter(({ point }) => point === '/' || (point !== '' && path.startsWith(`${point}/`)))
    .toSorted((one, other) => one.point.length - other.point.length)
    .at(-1)
  const tags = above?.rest.slice(1, above.rest.indexOf('-')) ?? []
  if (tags.some(tag => tag.startsWith('shared:'))) return
  throw new CsiError(
    'FAILED_PRECONDITION',
    `kubelet would not see a mount at ${path}. The plug-in needs the directory kubeletDirectory with 'mountPropagation: Bidirectional'`,
  )
}
