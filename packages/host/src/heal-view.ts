/** The JSON form of a brick's heal index, used by the self-heal daemon, glfsheal and the API. */

import { errnoText, gfidText } from '@ashlar/core'
import type { BrickHealInfo, HealState } from '@ashlar/xlators'

export interface HealEntryView {
  readonly gfid: string
  readonly path: string | null
  readonly state: HealState
  readonly reason: string
  /** Seconds. */
  readonly age: number | null
  readonly bytesLeft?: number | undefined
}

export interface HealIndexView {
  readonly connected: boolean
  /** `Connected`, or why the index could not be read. */
  readonly status: string
  readonly entries: readonly HealEntryView[]
}

export function healIndexView({ entries }: Pick<BrickHealInfo, 'entries'>): HealIndexView {
  if ('errno' in entries) {
    return { connected: false, status: errnoText(entries.errno), entries: [] }
  }
  return {
    connected: true,
    status: 'Connected',
    entries: entries.map(({ gfid, path, state, reason, age, bytesLeft }) => ({
      gfid: gfidText(gfid),
      path: path ?? null,
      state,
      reason,
      age: age ?? null,
      ...(bytesLeft !== undefined && { bytesLeft }),
    })),
  }
}
