/**
 * `volume set` and `volume reset`: which changes are allowed and what the options are afterwards.
 * Nothing is stored here; the order of the checks is GlusterFS's (glusterd-op-sm.c).
 */

import { ManagementError, type OptionSetting } from '@ashlar/contract'
import { fitsVolfile, optionProblem, parseBoolean } from '@ashlar/core'
import { sampleVolfiles } from '../volgen/files.ts'
import { ACCESS_KEYS, ALLOW, CREDENTIALS } from '../volume/access.ts'
import { isReplicated, type Volume } from '../volume/volume.ts'
import { completeKey, isUserKey, rowsOf, suggestion } from '../options/lookup.ts'
import { type OptionRow, schemaOf } from '../options/row.ts'
import { RULES } from '../options/rules.ts'
import { missingFeature, supportOf } from '../options/support.ts'
import { valueProblem } from '../options/values.ts'
import { DEEM_STATFS, hasQuota } from './quota.ts'

/** The highest op-version that this release serves: GlusterFS 11's. */
export const MAX_OP_VERSION = 110_000
/** The op-version of a new pool: GlusterFS 10's, which refuses to take over a higher one. */
export const NEW_POOL_OP_VERSION = 100_000

/** The pseudo-translator of glusterd's own options, which is always present. */
const OWN = 'mgmt/glusterd'

/** Keys whose feature has commands of its own; `set` is refused with GlusterFS's advice. */
const REDIRECTED: Readonly<Record<string, (value: string) => string>> = {
  'features.bitrot': () =>
    "'gluster volume set <VOLNAME> features.bitrot' is invalid command. " +
    "Use 'gluster volume bitrot <VOLNAME> {enable|disable}' instead.",
  'features.scrub-freq': () =>
    "'gluster volume set <VOLNAME> features.scrub-freq' is invalid command. Use 'gluster volume " +
    "bitrot <VOLNAME> scrub-frequency {hourly|daily|weekly|biweekly|monthly}' instead.",
  'features.scrub': () =>
    "'gluster volume set <VOLNAME> features.scrub' is invalid command. " +
    "Use 'gluster volume bitrot <VOLNAME> scrub {pause|resume}' instead.",
  'features.scrub-throttle': () =>
    "'gluster volume set <VOLNAME> features.scrub-throttle' is invalid command. Use 'gluster " +
    "volume bitrot <VOLNAME> scrub-throttle  {lazy|normal|aggressive}' instead.",
  'features.quota': value =>
    `'gluster volume set <VOLNAME> features.quota ${value}' is deprecated. Use 'gluster volume ` +
    `quota <VOLNAME> ${parseBoolean(value) === true ? 'enable' : 'disable'}' instead.`,
  'features.inode-quota': value =>
    `'gluster volume set <VOLNAME> features.inode-quota ${value}' is deprecated. ` +
    "Use 'gluster volume inode-quota <VOLNAME> enable' instead.",
}

function unknown(prefix: string, word: string): ManagementError {
  return new ManagementError(
    'OPTION_UNKNOWN',
    `${prefix} ${word} does not exist\n${suggestion(word)}`,
  )
}

/** The volume's options after `settings`, in order of age. Throws ManagementError at the first fault. */
export function changedOptions(
  volume: Volume,
  settings: readonly OptionSetting[],
): Map<string, string> {
  if (settings.length === 0) {
    throw new ManagementError('REQUEST_INVALID', 'Options not specified')
  }
  const options = new Map(volume.options)
  const rows: [OptionRow, string][] = []
  for (const setting of settings) {
    const { value } = setting
    refuseUnwritable(setting)
    if (isUserKey(setting.key)) {
      options.set(setting.key, value)
      continue
    }
    const key = completeKey(setting.key)
    if (key === undefined) throw unknown('option :', setting.key)
    const redirect = REDIRECTED[key]
    if (redirect !== undefined) throw new ManagementError('OPTION_REFUSED', redirect(value))
    refuseByState(volume, key, settings.length)
    const [row] = rowsOf(key)
    if (row?.global === true) {
      throw new ManagementError('OPTION_REFUSED', 'Not a valid option for single volume')
    }
    options.set(key, value)
    checkRules(rowsOf(key), { key, value, volume, options })
    for (const each of rowsOf(key)) {
      if (togglesTranslator(each) && parseBoolean(value) === undefined) {
        throw new ManagementError('OPTION_INVALID', 'Error, Validation Failed')
      }
      rows.push([each, value])
    }
  }
  checkValues(volume, options, rows)
  for (const [{ key }, value] of rows) refuseMissingFeature(key, value)
  return options
}

function refuseMissingFeature(key: string, value: string): void {
  const reason = missingFeature(key, value)
  if (reason !== undefined) throw new ManagementError('NOT_AVAILABLE', reason)
}

/**
 * Options are stored as `KEY=VALUE` lines and printed as XML; neither allows control characters.
 */
function refuseUnwritable({ key, value }: OptionSetting): void {
  if (/[=\p{Cc}]/u.test(key) || /\p{Cc}/u.test(value)) {
    throw new ManagementError(
      'OPTION_INVALID',
      `${JSON.stringify(`${key} ${value}`)} cannot be stored: a key has no '=', and neither key nor ` +
        'value a line break or another control character',
    )
  }
}

/** True if the option adds or removes a translator. */
function togglesTranslator({ toggle, handler }: OptionRow): boolean {
  return handler === 'perf' || (toggle === true && handler !== undefined)
}

function refuseByState(volume: Volume, key: string, count: number): void {
  if (key === 'cluster.op-version') {
    const message =
      count > 1
        ? `Option "${key}" cannot be set along with other options`
        : `Option "${key}" is not valid for a single volume`
    throw new ManagementError('OPTION_REFUSED', message)
  }
  if (/^storage\.linux-(aio|io_uring)$/.test(key) && volume.status === 'started') {
    throw new ManagementError(
      'OPTION_REFUSED',
      `Changing '${key}' is not supported when the volume is in started state. ` +
        'Please stop the volume first.',
    )
  }
  if (key === 'cluster.granular-entry-heal' && volume.status !== 'created') {
    throw new ManagementError(
      'OPTION_REFUSED',
      ` 'gluster volume set <VOLNAME> ${key} {enable, disable}' is not supported. ` +
        "Use 'gluster volume heal <VOLNAME> granular-entry-heal {enable, disable}' instead.",
    )
  }
}

function checkRules(
  rows: readonly OptionRow[],
  input: Parameters<(typeof RULES)[string]>[0],
): void {
  for (const row of rows) {
    const problem = row.rule === undefined ? undefined : RULES[row.rule]?.(input)
    if (problem !== undefined) throw new ManagementError('OPTION_INVALID', problem)
  }
}

/**
 * Validates values for the translators in the volume's graphs, as GlusterFS does. A key that reaches
 * none of them is checked against the schemas, because its translator can be switched on later.
 */
function checkValues(
  volume: Volume,
  options: Map<string, string>,
  rows: readonly (readonly [OptionRow, string])[],
): void {
  const present = translatorsOf({ ...volume, options })
  for (const [row, value] of rows) {
    const applies = present.has(row.xlator) || row.xlator === OWN
    const latent = rowsOf(row.key).every(({ xlator }) => !present.has(xlator))
    const spec = latent ? schemaOf(row) : undefined
    const problem = applies
      ? valueProblem(row, value, nameInVolfile(row, volume))
      : spec && optionProblem(row.option, value, spec)
    if (problem !== undefined) throw new ManagementError('OPTION_INVALID', problem)
    if (!fitsVolfile(value)) {
      throw new ManagementError(
        'OPTION_INVALID',
        `The value of ${row.key} has an open quotation mark or a line break, which a volfile cannot hold`,
      )
    }
  }
}

/** The option's name in error messages. */
function nameInVolfile(row: OptionRow, volume: Volume): string | undefined {
  const list = /^auth\.(allow|reject)$/.exec(row.key)?.[1]
  const brick = volume.bricks[0]
  return list === undefined || brick === undefined ? undefined : `auth.addr.${brick.path}.${list}`
}

function translatorsOf(volume: Volume): Set<string> {
  const types = new Set<string>()
  const place = { workDirectory: '', peer: '' }
  for (const text of sampleVolfiles(volume, place)) {
    for (const match of text.matchAll(/^ {4}type (\S+)$/gm)) types.add(match[1] as string)
  }
  return types
}

/** The options after `reset`, and the message to print. */
export interface ResetOutcome {
  readonly options: Map<string, string>
  readonly message: string
}

/**
 * `volume reset V [KEY] [force]`. The creation defaults are restored. A reset does not open a volume
 * that was created closed: a named option gets its value in `newAccess`, and the others are kept.
 */
export function resetOptions(
  volume: Volume,
  word: string | undefined,
  force: boolean,
  newAccess: ReadonlyMap<string, string> = new Map(),
): ResetOutcome {
  const closedKeys = volume.options.has(CREDENTIALS) ? ACCESS_KEYS : []
  const options = new Map(volume.options)
  let message = 'reset volume successful'
  if (word !== undefined && word !== 'all') {
    const key = isUserKey(word) || options.has(word) ? word : completeKey(word)
    if (key === undefined) throw unknown('Option', word)
    if (options.has(key) && isProtected(key, force)) {
      throw new ManagementError('OPTION_REFUSED', `'${key}' is protected. To reset use 'force'.`)
    }
    const initial = closedKeys.includes(key) ? newAccess.get(key) : undefined
    if (initial === undefined) options.delete(key)
    else options.set(key, initial)
  } else {
    for (const key of volume.options.keys()) {
      if (closedKeys.includes(key)) continue
      if (!isProtected(key, force)) options.delete(key)
      else if (!force) {
        message = "All unprotected fields were reset. To reset the protected fields, use 'force'."
      }
    }
  }
  for (const [key, value] of CREATION_DEFAULTS) if (!options.has(key)) options.set(key, value)
  // As in GlusterFS, it returns to the value that `quota enable` gave it.
  if (hasQuota(volume) && volume.options.has(DEEM_STATFS) && !options.has(DEEM_STATFS))
    options.set(DEEM_STATFS, 'on')
  return { options, message }
}

function isProtected(key: string, force: boolean): boolean {
  const [row] = rowsOf(key)
  if (row === undefined) return false
  // An adopted volume with a missing feature cannot start until the key is removed.
  if (force && supportOf(key) === 'missing') return false
  return row.neverReset === true || (row.keptByReset === true && !force)
}

/** Options that every new volume is given, oldest first. */
export const CREATION_DEFAULTS: readonly (readonly [string, string])[] = [
  ['nfs.disable', 'on'],
  ['transport.address-family', 'inet'],
  ['storage.fips-mode-rchecksum', 'on'],
]

/** Options of a new volume, oldest first. */
export function creationOptions(kind: Volume['kind']): Map<string, string> {
  const replicated = isReplicated({ kind })
  return new Map([
    ...(replicated ? ([['performance.client-io-threads', 'off']] as const) : []),
    ...CREATION_DEFAULTS,
    ...(replicated ? ([['cluster.granular-entry-heal', 'on']] as const) : []),
  ])
}

/** Throws unless `hosts` is a valid `auth.allow`. */
export function checkNewVolumeAllow(hosts: string): void {
  const [row] = rowsOf(ALLOW)
  if (hosts !== '' && !/\p{Cc}/u.test(hosts) && row && valueProblem(row, hosts) === undefined)
    return
  throw new Error(
    `new-volume-allow: ${JSON.stringify(hosts)} is neither '*' nor a list of addresses, subnets and host names`,
  )
}

/** A check of one pool-wide setting; returns the key in full. */
export function checkPoolOption(
  setting: OptionSetting,
  pool: ReadonlyMap<string, string>,
  opVersion: number,
): string {
  refuseUnwritable(setting)
  const key = completeKey(setting.key)
  if (key === undefined) throw unknown('option :', setting.key)
  const [row] = rowsOf(key)
  if (row?.global !== true) {
    throw new ManagementError('OPTION_REFUSED', 'Not a valid option for all volumes')
  }
  if (key === 'cluster.op-version') {
    const refusal = opVersionProblem(setting.value, opVersion)
    if (refusal === undefined) return key
    throw new ManagementError('OPTION_REFUSED', refusal)
  }
  if (key === 'cluster.max-op-version') {
    throw new ManagementError('OPTION_REFUSED', 'Not a valid option to set')
  }
  const options = new Map(pool).set(key, setting.value)
  checkRules(rowsOf(key), { key, value: setting.value, volume: undefined, options })
  const problem = poolValueProblem(key, setting.value) ?? valueProblem(row, setting.value)
  if (problem !== undefined) throw new ManagementError('OPTION_INVALID', problem)
  refuseMissingFeature(key, setting.value)
  return key
}

function opVersionProblem(value: string, current: number): string | undefined {
  if (!/^\d+$/.test(value)) return `invalid number format "${value}" in option "cluster.op-version"`
  if (Number(value) <= current) {
    return (
      `Required op-version (${value}) should not be equal or lower than ` +
      `current cluster op-version (${current}).`
    )
  }
  if (Number(value) <= MAX_OP_VERSION) return undefined
  return `Required op_version (${value}) is not supported. Max supported op version is ${MAX_OP_VERSION}`
}

function poolValueProblem(key: string, value: string): string | undefined {
  if (key === 'cluster.enable-shared-storage' || key === 'cluster.localtime-logging') {
    if (value === 'enable' || value === 'disable') return undefined
    return `Invalid option(${value}). Valid options are 'enable' and 'disable'`
  }
  if (key === 'cluster.daemon-log-level') {
    if (['INFO', 'WARNING', 'ERROR', 'DEBUG', 'TRACE'].includes(value)) return undefined
    return (
      `Invalid option(${value}). Valid options are ` +
      "'INFO' or 'WARNING' or 'ERROR' or 'DEBUG' or  'TRACE'"
    )
  }
  return undefined
}
