/** The etcd program of this server: where it is, and whether its version will do. */

import { execFile } from 'node:child_process'
import { statSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'

/** 3.4 introduced learners, by which the pool moves votes safely. */
const MINOR_MIN = 4
const VERSION_MS_MAX = 10_000
const SOURCES =
  'Debian 12, Ubuntu 24.04 and later: apt install etcd-server; Fedora: dnf install etcd; ' +
  "elsewhere: the binary of etcd's own release"

export const ETCD_MISSING =
  `A pool of several servers needs the program 'etcd', version 3.${MINOR_MIN} or later. Install it on ` +
  `every server (${SOURCES}), or start glusterd with --etcd-endpoints`

export type EtcdProgram =
  | { readonly path: string; readonly version: string; readonly obstacle?: undefined }
  | { readonly path?: string; readonly version?: string; readonly obstacle: string }

let last: { readonly stamp: string; readonly found: EtcdProgram } | undefined

/** Runs the program only if it has changed since the last call. */
export async function findEtcd(program: string): Promise<EtcdProgram> {
  const places = program.includes('/')
    ? ['']
    : (process.env['PATH'] ?? '/usr/local/bin:/usr/bin').split(delimiter)
  for (const path of places.map(directory => resolve(directory, program))) {
    const stats = statSync(path, { throwIfNoEntry: false })
    if (stats === undefined || (stats.mode & 0o111) === 0) continue
    const stamp = `${path} ${stats.ino} ${stats.ctimeMs}`
    if (last?.stamp === stamp) return last.found
    const version = /etcd Version: (\d+\.\d+\S*)/.exec(await versionText(path))?.[1]
    if (version === undefined)
      return { path, obstacle: `'${path} --version' prints no version. ${ETCD_MISSING}` }
    const obstacle = `${path} has version ${version}. ${ETCD_MISSING}`
    last = {
      stamp,
      found: minorOf(version) < MINOR_MIN ? { path, version, obstacle } : { path, version },
    }
    return last.found
  }
  return { obstacle: ETCD_MISSING }
}

/** The number that decides compatibility: 5 for 3.5.16. A later major version counts 100 more. */
export function minorOf(version: string): number {
  const [major = 3, minor = 0] = version.split('.').map(Number)
  return (major - 3) * 100 + minor
}

/** etcd 3.4 refuses to run on other architectures than amd64 and ppc64le without this. */
export const ARCHITECTURE_OVERRIDE =
  process.arch === 'arm64' ? { ETCD_UNSUPPORTED_ARCH: 'arm64' } : {}

function versionText(path: string): Promise<string> {
  const options = { timeout: VERSION_MS_MAX, env: ARCHITECTURE_OVERRIDE }
  return new Promise(done => execFile(path, ['--version'], options, (_error, out) => done(out)))
}
