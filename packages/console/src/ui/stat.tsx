/** A row of headline figures. */

import { SimpleGrid, Text } from '@mantine/core'
import type { ReactNode } from 'react'
import { Panel } from './panel.tsx'

export function Stats({ children }: { children: ReactNode }) {
  return <SimpleGrid cols={{ base: 2, lg: 4 }}>{children}</SimpleGrid>
}

interface StatProps {
  readonly label: string
  readonly value: string
  /** A line below the figure. */
  readonly children: ReactNode
}

export function Stat({ label, value, children }: StatProps) {
  return (
    <Panel>
      <Text size="xs" fw={560} c="dimmed">
        {label}
      </Text>
      <Text fz={24} fw={640} lts="-0.02em" lh={1.3} mb={6}>
        {value}
      </Text>
      <Text component="div" size="xs" c="dimmed">
        {children}
      </Text>
    </Panel>
  )
}
