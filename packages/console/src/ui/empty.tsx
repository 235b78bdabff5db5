/** Stands in for an empty list, and explains how it fills. */

import { Stack, Text, ThemeIcon } from '@mantine/core'
import type { LucideIcon } from 'lucide-react'
import type { ReactNode } from 'react'

interface EmptyProps {
  readonly icon: LucideIcon
  readonly title: string
  readonly children?: ReactNode
}

export function Empty({ icon: Icon, title, children }: EmptyProps) {
  return (
    <Stack className="panel-row" align="center" gap={4} py={40} ta="center">
      <ThemeIcon variant="light" size={44} radius="xl" mb={8}>
        <Icon size={22} />
      </ThemeIcon>
      <Text fw={600}>{title}</Text>
      <Text c="dimmed" maw={460}>
        {children}
      </Text>
    </Stack>
  )
}
