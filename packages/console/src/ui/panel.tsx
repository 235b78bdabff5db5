/** A section of a page, on a card. */

import { Group, Text, Title } from '@mantine/core'
import type { ReactNode } from 'react'
import './panel.css'

interface PanelProps {
  readonly title?: string
  readonly description?: ReactNode
  readonly actions?: ReactNode
  /** The content reaches the edges, as a table does. */
  readonly flush?: boolean
  readonly children: ReactNode
}

export function Panel({ title, description, actions, flush, children }: PanelProps) {
  return (
    <section className="panel" aria-label={title}>
      {(title !== undefined || actions !== undefined) && (
        <Group className="panel-header" justify="space-between" gap="sm">
          {title !== undefined && (
            <div>
              <Title order={2}>{title}</Title>
              <Text size="xs" c="dimmed">
                {description}
              </Text>
            </div>
          )}
          <Group gap="xs">{actions}</Group>
        </Group>
      )}
      <div className={flush ? undefined : 'panel-body'}>{children}</div>
    </section>
  )
}
