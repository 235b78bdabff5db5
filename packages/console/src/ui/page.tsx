/** A page's heading and actions, above its sections. */

import { Group, Stack, Text, Title } from '@mantine/core'
import { useDocumentTitle } from '@mantine/hooks'
import type { ReactNode } from 'react'

interface PageProps {
  readonly title: string
  readonly badge?: ReactNode
  readonly subtitle?: ReactNode
  readonly actions?: ReactNode
  readonly children?: ReactNode
}

export function Page({ title, badge, subtitle, actions, children }: PageProps) {
  useDocumentTitle(`${title} · Ashlar`)
  return (
    <Stack gap="lg">
      <Group justify="space-between" align="flex-start">
        <div>
          <Group gap="sm">
            <Title lts="-0.02em" style={{ overflowWrap: 'anywhere' }}>
              {title}
            </Title>
            {badge}
          </Group>
          <Text c="dimmed" mt={2}>
            {subtitle}
          </Text>
        </div>
        <Group gap="xs">{actions}</Group>
      </Group>
      {children}
    </Stack>
  )
}
