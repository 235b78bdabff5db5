/** What the signer, the scrubber and the translator of one brick share. */

import type { LocalStorage } from '../../services.ts'
import { Quarantine } from './quarantine.ts'
import { Signatures } from './signatures.ts'
import { BitrotState } from './state.ts'

export interface BitrotParts extends LocalStorage {
  readonly state: BitrotState
  readonly signatures: Signatures
  readonly quarantine: Quarantine
}

export function openBitrot(storage: LocalStorage): BitrotParts {
  const state = new BitrotState(storage.brick)
  const signatures = new Signatures(storage, state)
  return { ...storage, state, signatures, quarantine: new Quarantine(storage, state) }
}
