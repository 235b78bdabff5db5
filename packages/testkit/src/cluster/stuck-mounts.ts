/**
 * A killed machine shares the host's kernel. If its mount was invalidating a locked page, the mount and
 * the page's writer wait for each other, and the guard that would end this (connection-guard.ts) is dead too.
 */

import { succeed } from './processes.ts'

/** Only a surviving process shows that a connection's number has not gone to another machine's mount. */
const SCRIPT = String.raw`
mount -t fusectl none /sys/fs/fuse/connections || mountpoint -q /sys/fs/fuse/connections
for process in /proc/[0-9]*; do
  [ $process/ns/pid -ef "/proc/$1/ns/pid" ] || continue
  sed -nE 's/^[0-9]+ [0-9]+ 0:([0-9]+) .* - fuse\.glusterfs .*/\1/p' $process/mountinfo || true
done | sort -u | while read -r connection; do
  echo 1 > /sys/fs/fuse/connections/$connection/abort || true
done`

/** Aborts the FUSE connections in the pid namespace of `pid`. */
export async function abortMountsOf(pid: number): Promise<void> {
  await succeed('unshare', ['--mount', 'bash', '--norc', '-ec', SCRIPT, 'bash', String(pid)])
}
