/** Checks of the state and the libraries that GlusterFS leaves on a machine. They need no glusterd. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { machine } from 'node:os'
import { join } from 'node:path'
import { inspectTakeover, type OptionObstacle } from '@ashlar/glusterd'
import { failure, type Finding, ok, warning } from './finding.ts'

const CHECK = 'takeover'

/** `served`: Ashlar's glusterd runs, and reports unsupported volumes itself. */
export function checkTakeover(workDirectory: string, served: boolean): Finding[] {
  let reports
  try {
    reports = inspectTakeover(workDirectory)
  } catch (error) {
    const message = `The options of the volumes were not checked: ${(error as Error).message}`
    return [warning(CHECK, message, 'Run as root on a server.')]
  }
  const findings = reports.flatMap(({ volume, unsupported, options }) => [
    ...(unsupported === undefined || served
      ? []
      : [failure(CHECK, unsupported, 'Copy its files to another volume before the takeover.')]),
    ...options.map(option => findingOf(volume, option)),
  ])
  if (served || findings.length > 0 || reports.length === 0) return findings
  return [ok(CHECK, `Ashlar supports the options of ${reports.length} volume(s)`)]
}

/** False also if the process has ended, or belongs to another user. */
export function runsGlusterfs(pid: number | undefined): boolean {
  try {
    return (
      pid !== undefined && readFileSync(`/proc/${pid}/maps`, 'utf8').includes('/libglusterfs.so')
    )
  } catch {
    return false
  }
}

function findingOf(volume: string, { key, value, blocks }: OptionObstacle): Finding {
  const setting = `Volume ${volume} has ${key} ${value}`
  const reset = `'gluster volume reset ${volume} ${key}'`
  return blocks === undefined
    ? warning(CHECK, `${setting}, which Ashlar ignores.`, `If nothing needs it, run ${reset}.`)
    : failure(CHECK, `${setting}, with which Ashlar's ${blocks} do not start.`, `Run ${reset}.`)
}

/** Debian's libgfapi does not depend on the package of its translators. */
export function checkLibgfapi(libraries = `/usr/lib/${machine()}-linux-gnu`): Finding[] {
  if (!existsSync(join(libraries, 'libgfapi.so.0'))) return []
  const root = join(libraries, 'glusterfs')
  const versions = existsSync(root) ? readdirSync(root) : []
  if (versions.some(each => existsSync(join(root, each, 'xlator/protocol/client.so')))) return []
  return [
    warning(
      'libgfapi',
      'libgfapi has no translators, so the Gluster modules of Samba, NFS-Ganesha and QEMU fail.',
      "If you use one of them, run 'apt install glusterfs-common'.",
    ),
  ]
}
