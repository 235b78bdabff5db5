/** The generic options of mount(8) that the kernel applies: flags of mount(2) and SELinux contexts. */

import { existsSync } from 'node:fs'
import * as sys from '@ashlar/sys'

/** [option that sets the flag, option that clears it, flag]. */
const FLAGS: readonly (readonly [string, string, number])[] = [
  ['ro', 'rw', sys.MS_RDONLY],
  ['noexec', 'exec', sys.MS_NOEXEC],
  ['nosuid', 'suid', sys.MS_NOSUID],
  ['nodev', 'dev', sys.MS_NODEV],
  ['sync', 'async', sys.MS_SYNCHRONOUS],
  ['dirsync', 'nodirsync', sys.MS_DIRSYNC],
  ['noatime', 'atime', sys.MS_NOATIME],
  ['nodiratime', 'diratime', sys.MS_NODIRATIME],
  ['relatime', 'norelatime', sys.MS_RELATIME],
  ['strictatime', 'nostrictatime', sys.MS_STRICTATIME],
  ['lazytime', 'nolazytime', sys.MS_LAZYTIME],
  ['nosymfollow', 'symfollow', sys.MS_NOSYMFOLLOW],
]
const CONTEXT = /^((?:fs|def|root)?context)=(?:"([^"]*)"|([^"]*))$/
/** Accepted, with nothing to do: FUSE defaults that always hold, and flags that FUSE ignores. */
const INERT =
  /^((no)?(mand|iversion|lazyatime)|silent|loud|seclabel|allow_other|default_permissions|(user_id|group_id|max_read)=\d+)$/

export interface KernelOptions {
  /** MS_*. */
  readonly flags: number
  /** Items of mount(2)'s data argument. */
  readonly data: readonly string[]
}

/** Splits at commas, except inside double quotes: an SELinux context may contain commas. */
export function splitOptions(text: string): string[] {
  return text.match(/(?:"[^"]*"|[^,])+/g) ?? []
}

export function isKernelOption(option: string): boolean {
  const flag = FLAGS.some(([set, clear]) => option === set || option === clear)
  return flag || CONTEXT.test(option) || INERT.test(option)
}

/** Later options override earlier ones. Contexts are dropped without SELinux, as mount(8) does. */
export function kernelOptions(
  options: readonly string[],
  selinux: boolean = existsSync('/sys/fs/selinux/enforce'),
): KernelOptions {
  let flags = 0
  const data: string[] = []
  for (const option of options) {
    for (const [set, clear, flag] of FLAGS) {
      if (option === set) flags |= flag
      else if (option === clear) flags &= ~flag
    }
    const [, key, quoted, plain] = CONTEXT.exec(option) ?? []
    if (key !== undefined && selinux) data.push(`${key}="${quoted ?? plain}"`)
  }
  return { flags, data }
}
