/** A menu whose items open dialogs. Hidden from read-only callers. */

import { ActionIcon, Menu } from '@mantine/core'
import { Ellipsis } from 'lucide-react'
import type { ReactNode } from 'react'
import { useIsAdmin } from '../api/session.ts'
import { useShowDialog } from './dialogs.tsx'

interface Action {
  readonly label: string
  readonly dialog: ReactNode
  readonly disabled?: boolean
}

interface ActionMenuProps {
  readonly label: string
  readonly actions: readonly Action[]
  /** As high as a button, for a page's heading. */
  readonly large?: boolean
}

export function ActionMenu({ label, actions, large }: ActionMenuProps) {
  const show = useShowDialog()
  if (!useIsAdmin()) return null
  return (
    <Menu position="bottom-end" shadow="md" withInitialFocusPlaceholder={false}>
      <Menu.Target>
        <ActionIcon
          aria-label={label}
          c="dimmed"
          color="gray"
          variant={large ? 'default' : 'subtle'}
          size={large ? 'input-sm' : 'sm'}
        >
          <Ellipsis size={16} />
        </ActionIcon>
      </Menu.Target>
      <Menu.Dropdown miw={180}>
        {actions.map(action => (
          <Menu.Item
            key={action.label}
            disabled={action.disabled}
            onClick={() => show(action.dialog)}
          >
            {action.label}…
          </Menu.Item>
        ))}
      </Menu.Dropdown>
    </Menu>
  )
}
