/**
 * The control call: a typed request from glusterd to a handler in a brick, sent as JSON over the
 * brick's control socket. A request's `kind` is the handler's name, and selects the translator.
 */

import { extensionKey, OF_MANAGEMENT } from '@ashlar/core'
import type { XlatorControls } from './controls.ts'
import type { ProcessControl } from './brick-diagnostics.ts'

type Handlers = ProcessControl &
  XlatorControls['debug/io-stats'] &
  XlatorControls['features/changelog'] &
  XlatorControls['features/index'] &
  Pick<XlatorControls['features/bitrot-stub'], 'bitrot'> &
  Pick<XlatorControls['features/quota'], 'quota-report' | 'quota-totals' | 'quota-locate'> &
  Pick<XlatorControls['protocol/server'], 'dropouts' | 'activity' | 'exclude'> &
  Pick<XlatorControls['storage/posix'], 'move' | 'snapshot' | 'refill-tally' | 'refill-census'>
type ArgumentsOf<H> = H extends (request: infer A) => unknown ? A : never

export type ControlKind = keyof Handlers
export type ControlRequest = {
  [K in ControlKind]: { readonly kind: K } & ArgumentsOf<Handlers[K]>
}[ControlKind]
export type ControlResult<K extends ControlKind> = Awaited<ReturnType<Handlers[K]>>

/** The translator that handles each kind of request; `process` is the brick process itself. */
export const CONTROL_TARGETS: Readonly<Record<ControlKind, keyof XlatorControls | 'process'>> = {
  'locate-log': 'process',
  'rotate-log': 'process',
  statedump: 'process',
  'clear-locks': 'process',
  'refresh-access': 'process',
  profile: 'debug/io-stats',
  'clear-profile': 'debug/io-stats',
  top: 'debug/io-stats',
  'clear-top': 'debug/io-stats',
  meter: 'debug/io-stats',
  'retain-consumers': 'features/changelog',
  'heal-bytes': 'features/index',
  'pair-status': 'features/index',
  'serve-alone': 'features/index',
  'quota-report': 'features/quota',
  'quota-totals': 'features/quota',
  'quota-locate': 'features/quota',
  dropouts: 'protocol/server',
  activity: 'protocol/server',
  exclude: 'protocol/server',
  move: 'storage/posix',
  snapshot: 'storage/posix',
  'refill-tally': 'storage/posix',
  'refill-census': 'storage/posix',
  bitrot: 'features/bitrot-stub',
}

/** The brick operation that carries a request, and the dict keys of the request and its result. */
export interface ControlEnvelope {
  readonly operation: 'XLATOR_INFO' | 'XLATOR_OP'
  readonly requestKey: string
  readonly resultKey: string
}

export const CONTROL_ENVELOPE: ControlEnvelope = {
  operation: 'XLATOR_INFO',
  requestKey: extensionKey('request', OF_MANAGEMENT),
  resultKey: extensionKey('result', OF_MANAGEMENT),
}

/** A glusterd of 0.5.0 sends moves in this form, and can start a brick of this release. */
export const MOVE_ENVELOPE: ControlEnvelope = {
  operation: 'XLATOR_OP',
  requestKey: 'brick-move.request',
  resultKey: 'brick-move.report',
}
