/** Checks that fsync on ZFS stores a brick's xattrs. Facts: zfsprops(7), zpool-features(7). */

import { spawnSync } from 'node:child_process'
import { existsSync, realpathSync } from 'node:fs'
import { mountOf } from '@ashlar/sys'
import { findProgram } from '../executables.ts'
import { type Finding, ok, warning } from './finding.ts'

const QUERY_MS_MAX = 10_000

/** Returns a property of a dataset or a pool; undefined if the query fails. */
type Query = (program: 'zfs' | 'zpool', property: string, name: string) => string | undefined

/** One finding for each dataset that holds any of these directories. */
export function checkZfs(paths: readonly string[]): Finding[] {
  const mounts = paths
    .filter(path => existsSync(path))
    .flatMap(path => mountOf(realpathSync(path)) ?? [])
    .filter(({ type }) => type === 'zfs')
  return [...new Set(mounts.map(({ device }) => device))].map(each => checkDataset(each, query))
}

export function checkDataset(dataset: string, get: Query): Finding {
  const [pool = dataset] = dataset.split('/')
  const sync = get('zfs', 'sync', dataset)
  if (sync === 'disabled') {
    const message = `${dataset} ignores fsync, so a power failure loses synced data.`
    return warning('zfs', message, `Run 'zfs set sync=standard ${dataset}'.`)
  }
  const xattr = get('zfs', 'xattr', dataset)
  if (sync === undefined || xattr === undefined) {
    const fix = `Check that 'zpool get feature@zilsaxattr ${pool}' shows enabled or active.`
    return warning(
      'zfs',
      `It is unknown whether ${dataset} syncs xattrs: 'zfs get' has failed.`,
      fix,
    )
  }
  const feature = get('zpool', 'feature@zilsaxattr', pool)
  // `on` means `dir` in the versions that lack the feature, but `sa` in the latest.
  const usesDirectories = xattr === 'dir' || (xattr === 'on' && feature !== 'disabled')
  if (usesDirectories || feature === 'enabled' || feature === 'active')
    return ok('zfs', `${dataset} syncs xattrs`)
  return warning(
    'zfs',
    `${dataset} has xattr=${xattr} without the feature zilsaxattr. A power failure can keep synced data without its gfid or its pending heals.`,
    `With OpenZFS 2.2 or later, run 'zpool set feature@zilsaxattr=enabled ${pool}'. Otherwise run 'zfs set xattr=dir ${dataset}'.`,
  )
}

const query: Query = (program, property, name) => {
  const words = ['get', '-H', '-o', 'value', property, name]
  const { status, stdout } = spawnSync(findProgram(program) ?? `/sbin/${program}`, words, {
    timeout: QUERY_MS_MAX,
  })
  return status === 0 ? String(stdout).trim() : undefined
}
