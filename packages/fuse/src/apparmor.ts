/**
 * From Ubuntu 25.04 on, an AppArmor profile lets fusermount3 mount only below a few directories.
 */

import { existsSync } from 'node:fs'

const PROFILE = '/etc/apparmor.d/fusermount3'

/** What a user without root should know about that profile. Undefined on a machine without it. */
export function apparmorAdvice(profile: string = PROFILE): string | undefined {
  if (!existsSync(profile)) return undefined
  return (
    `AppArmor's profile ${profile} limits where a user may mount. Use a directory below your ` +
    'home, /mnt, /media, /tmp or /run/user, or have root allow another one in that profile'
  )
}

/** The message for a failure of fusermount3, which reports AppArmor's refusal only as an errno. */
export function helperFailure(complaint: string, profile?: string): string {
  const advice = /mount failed: Permission denied/.test(complaint)
    ? apparmorAdvice(profile)
    : undefined
  return advice === undefined ? complaint || 'fusermount3 failed' : `${complaint}. ${advice}`
}
