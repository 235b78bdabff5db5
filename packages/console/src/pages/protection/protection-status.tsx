/** Protection in one line: of a volume in the list, and of the pool on the overview. */

import type { VolumeProtection } from '@ashlar/contract'
import { Anchor } from '@mantine/core'
import { Link } from 'wouter'
import { useProtection } from '../../api/queries.ts'
import { count } from '../../format.ts'
import { Stacked } from '../../ui/data-table.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Status } from '../../ui/status.tsx'

const LEVELS = {
  protected: ['ok', 'Protected'],
  partial: ['info', 'Partly protected'],
  unprotected: ['warning', 'Not protected'],
  unknown: ['neutral', 'Not measured'],
} as const

export function ProtectionLevel({ level }: Pick<VolumeProtection, 'level'>) {
  const [tone, label] = LEVELS[level]
  return <Status tone={tone}>{label}</Status>
}

export function ProtectionCell({ of }: { of: VolumeProtection | undefined }) {
  if (of === undefined) return '–'
  return (
    <Stacked below={count(of.items.filter(({ state }) => state === 'gap').length, 'gap')}>
      <ProtectionLevel level={of.level} />
    </Stacked>
  )
}

/** For a pool without problems. */
export function ProtectionNotice() {
  const exposed = useProtection().data?.filter(
    ({ level }) => level === 'partial' || level === 'unprotected',
  )
  if (exposed === undefined) return <Notice tone="ok">Nothing has failed.</Notice>
  if (exposed.length === 0) return <Notice tone="ok">Nothing needs your attention.</Notice>
  return (
    <Notice tone="info">
      Nothing has failed, but{' '}
      <Anchor component={Link} href="/volumes" c="inherit" underline="always">
        {count(exposed.length, 'volume lacks', 'volumes lack')} protection
      </Anchor>
      .
    </Notice>
  )
}
