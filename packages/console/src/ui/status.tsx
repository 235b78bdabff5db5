/** States as coloured marks. A colour always comes with a word. */

import type { HealthState } from '@ashlar/contract'
import type { ReactNode } from 'react'
import './status.css'

/** The colours are in theme.css. */
export type Tone = HealthState | 'info' | 'neutral'

export function Dot({ tone }: { tone: Tone }) {
  return <span className="dot" data-tone={tone} />
}

export function Status({ tone, children }: { tone: Tone; children: ReactNode }) {
  return (
    <span className="status" data-tone={tone}>
      <Dot tone={tone} />
      {children}
    </span>
  )
}

const HEALTH_LABELS = { ok: 'Healthy', warning: 'Warning', critical: 'Critical' }

export function HealthStatus({ state }: { state: HealthState }) {
  return <Status tone={state}>{HEALTH_LABELS[state]}</Status>
}
