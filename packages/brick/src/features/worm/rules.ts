/** Decides which changes an ordinary client may make to an inode. Pure. */

import {
  type Change,
  type Dict,
  hasLinktoMode,
  type Iatt,
  type OptionValues,
  S_IFREG,
  SetAttr,
  UNSEALED_KEY,
  xattrRules,
} from '@ashlar/core'
import type { WormFile } from './files.ts'
import { hasFlag, StateFlag, WORM_KEYS } from './format.ts'
import type { options } from './options.ts'

/** A change as one inode sees it. `relink` is a new hard link, a rename, or being replaced by one. */
export type Action =
  | { readonly kind: 'data' | 'remove' | 'relink' }
  | { readonly kind: 'attributes'; readonly valid: number; readonly stat: Iatt }
  | Extract<Change, { kind: 'xattrs' | 'counters' | 'removed-xattrs' }>

const USER_NAMESPACES = /^(user|security|system|trusted)\./
const CHANGELOGS = /^trusted\.(afr|ec)\./

/** `creating`: the caller acts through the fd that created the file. */
export function allows(
  settings: OptionValues<typeof options>,
  file: WormFile,
  action: Action,
  creating: boolean,
): boolean {
  if (changesProtection(action)) return false
  if (file.linkto) return true
  const sealed = settings.worm && !creating
  const committed = settings['worm-file-level'] && file.state !== undefined
  if (!sealed && !committed) return true
  switch (action.kind) {
    case 'data':
    case 'relink':
      return false
    case 'remove':
      return !sealed && !isRetained(file) && settings['worm-files-deletable']
    case 'attributes':
      return keepsContent(file, action) && (!committed || keepsRetention(file, action))
    case 'xattrs':
      return !file.stat.isRegular || xattrsOf(action).every(isUsers)
    case 'removed-xattrs':
      return !sealed && action.names.every(isUsers)
    case 'counters':
      return !file.stat.isRegular || onlyChangelogs(action.dict)
  }
}

/** What the receiver of geo-replication may do besides. A new directory can inherit ACLs that it must lose. */
export function allowsReceiver(file: WormFile, action: Action): boolean {
  if (changesProtection(action)) return false
  if (file.unsealed) return true
  return action.kind === 'removed-xattrs' && !file.stat.isRegular && action.names.every(isUsers)
}

function changesProtection(action: Action): boolean {
  return xattrsOf(action).some(name => name === UNSEALED_KEY || WORM_KEYS.includes(name))
}

export function isRetained({ state }: WormFile): boolean {
  return hasFlag(state, StateFlag.RETAINED | StateFlag.LEGAL_HOLD)
}

/** Replicate and disperse update their changelogs around every fop, also a refused one. */
export function onlyChangelogs(dict: Dict): boolean {
  return [...dict.keys()].every(name => CHANGELOGS.test(name))
}

function xattrsOf(action: Action): readonly string[] {
  if (action.kind === 'removed-xattrs') return action.names
  return 'dict' in action ? [...action.dict.keys()] : []
}

/** False for the xattrs by which translators locate, size or date a file. */
function isUsers(name: string): boolean {
  const { migrated, writer } = xattrRules(name)
  return migrated && writer === 'permitted' && USER_NAMESPACES.test(name)
}

type Attributes = Extract<Action, { kind: 'attributes' }>

/** With the mode of a linkto file, distribute could delete the file as a stale one. */
function keepsContent(file: WormFile, { valid, stat }: Attributes): boolean {
  if (!file.stat.isRegular) return true
  if ((valid & SetAttr.SIZE) !== 0) return false
  return (valid & SetAttr.MODE) === 0 || !hasLinktoMode({ mode: stat.mode | S_IFREG })
}

function keepsRetention(file: WormFile, { valid, stat }: Attributes): boolean {
  const { mtime, mtimeNsec, atime } = file.stat
  if ((valid & SetAttr.MTIME) !== 0 && (stat.mtime !== mtime || stat.mtimeNsec !== mtimeNsec))
    return false
  if ((valid & SetAttr.ATIME) === 0 || !isRetained(file)) return true
  return stat.atime >= (hasFlag(file.state, StateFlag.ENTERPRISE) ? atime : mtime)
}
