/**
 * The rules by which one brick of a pair decides whether it may serve, and whether it may do so
 * alone. Pure. rules.test.ts explores every order of events between two bricks.
 */

import type { PairReport } from '@ashlar/formats'
import type { Service } from '../../../hooks.ts'

export interface PairState {
  readonly epoch: string
  /**
   * The partner's last report on the present connection. `unpaired`: the partner takes no part in
   * this protocol, as GlusterFS's bricks do not. Undefined while there is no report.
   */
  readonly partner: PairReport | 'unpaired' | undefined
  /** The partner's epoch, if this brick blames itself for all that the partner blames it for. */
  readonly copied: string | undefined
  /** The brick has read the partner's index on the present connection, perhaps without storing all of it, or has not had to. */
  readonly hasRead: boolean
  /** The brick knows which files it lacks, and its partner accepts no change without telling it. */
  readonly isInformed: boolean
  /** The brick accepts changes that its partner does not learn of. */
  readonly isAlone: boolean
  /** The solo record may be on the disk, so that the brick would be alone after a restart. */
  readonly isRecorded: boolean
}

export type PairEvent =
  | { readonly kind: 'reported'; readonly partner: PairReport | 'unpaired' }
  /** A brick that stops must not become alone: its partner takes the stop for a failure, and may do so too. */
  | { readonly kind: 'disconnected'; readonly epoch: string; readonly isStopping: boolean }
  /** This process has not run for so long that the partner may have taken it for dead. */
  | { readonly kind: 'paused'; readonly epoch: string }
  /** `from` is the partner's epoch when the copy began. */
  | { readonly kind: 'copied'; readonly from: string; readonly isComplete: boolean }
  /** The disk has refused a blame that the partner has forwarded. */
  | { readonly kind: 'unmarked' }
  | { readonly kind: 'recorded'; readonly isRecorded: boolean }
  /** An operator has given the partner up. */
  | { readonly kind: 'forced' }

const UNLINKED = {
  partner: undefined,
  copied: undefined,
  hasRead: false,
  isInformed: false,
} as const

export function initialState(epoch: string, isAlone: boolean, isRecorded = isAlone): PairState {
  return { epoch, ...UNLINKED, isAlone, isRecorded }
}

export function serviceOf(state: PairState): Service {
  if (state.isAlone || state.isInformed || state.partner === 'unpaired') return 'independent'
  return state.hasRead ? 'beside-partner' : 'waiting'
}

export function reportOf(state: PairState): PairReport {
  const { epoch, copied, isAlone, isRecorded } = state
  return { epoch, follows: reportIn(state)?.epoch, copied, isSolo: isAlone || isRecorded }
}

/** The partner's epoch, if this brick can copy the partner's index now and has yet to do so. */
export function dueCopy(state: PairState): string | undefined {
  const partner = reportIn(state)
  return partner?.follows === state.epoch && !isInStep(state) ? partner.epoch : undefined
}

/** The partner must store each new blame before the client gets its reply. */
export function forwardsBlame(state: PairState): boolean {
  return reportIn(state) !== undefined
}

export function nextState(state: PairState, event: PairEvent): PairState {
  switch (event.kind) {
    case 'reported':
      return rejoined({ ...state, partner: event.partner })
    case 'disconnected': {
      const takesOver = serviceOf(state) === 'independent' && !event.isStopping
      return { ...state, ...UNLINKED, epoch: event.epoch, isAlone: state.isAlone || takesOver }
    }
    case 'paused':
      return state.isAlone || state.partner === 'unpaired'
        ? state
        : { ...state, ...UNLINKED, epoch: event.epoch }
    case 'copied':
      if (dueCopy(state) !== event.from) return state
      return rejoined({
        ...state,
        hasRead: true,
        copied: event.isComplete ? event.from : undefined,
      })
    case 'unmarked':
      return { ...state, copied: undefined, isInformed: false, isAlone: false }
    case 'recorded':
      return { ...state, isRecorded: event.isRecorded }
    case 'forced':
      return { ...state, isAlone: true }
  }
}

/**
 * A brick stays alone until each of the two knows what it lacks. A partner that has been alone
 * therefore reports that, so a new epoch without such a report leaves this brick informed.
 */
function rejoined(state: PairState): PairState {
  const partner = reportIn(state)
  if (partner === undefined) return { ...state, hasRead: true, isInformed: false, isAlone: false }
  return {
    ...state,
    isInformed: !partner.isSolo && (state.isInformed || isInStep(state)),
    isAlone: state.isAlone && !(isInStep(state) && partner.copied === state.epoch),
  }
}

/** The brick has stored the partner's earlier blame, and gets each new one. */
function isInStep(state: PairState): boolean {
  const partner = reportIn(state)
  return partner?.follows === state.epoch && state.copied === partner.epoch
}

function reportIn({ partner }: PairState): PairReport | undefined {
  return partner === 'unpaired' ? undefined : partner
}
