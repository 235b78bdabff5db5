/** A message on a tinted background. Screen readers announce a critical one. */

import { Group, type MantineStyleProps, Text } from '@mantine/core'
import { CircleAlert, CircleCheck, Info, type LucideIcon, TriangleAlert } from 'lucide-react'
import type { ReactNode } from 'react'
import type { Tone } from './status.tsx'

const ICONS: Readonly<Record<Tone, LucideIcon>> = {
  ok: CircleCheck,
  warning: TriangleAlert,
  critical: CircleAlert,
  info: Info,
  neutral: Info,
}

export function ToneIcon({ tone, size = 18 }: { tone: Tone; size?: number }) {
  const Icon = ICONS[tone]
  return (
    <Icon
      size={size}
      data-tone={tone}
      role="img"
      aria-label={tone}
      style={{ flex: 'none', marginTop: 1, color: 'var(--tone-text)' }}
    />
  )
}

interface NoticeProps extends MantineStyleProps {
  readonly tone: Tone
  readonly children: ReactNode
}

export function Notice({ tone, children, ...style }: NoticeProps) {
  return (
    <Group
      data-tone={tone}
      role={tone === 'critical' ? 'alert' : undefined}
      gap="sm"
      p="sm"
      align="flex-start"
      wrap="nowrap"
      bg="var(--tone-soft)"
      bd="1px solid var(--tone-line)"
      bdrs="md"
      {...style}
    >
      <ToneIcon tone={tone} />
      <Text style={{ whiteSpace: 'pre-line', overflowWrap: 'anywhere' }}>{children}</Text>
    </Group>
  )
}

export function Warnings({ of }: { of: readonly string[] | undefined }) {
  return of?.map(warning => (
    <Notice key={warning} tone="warning">
      {warning}
    </Notice>
  ))
}
