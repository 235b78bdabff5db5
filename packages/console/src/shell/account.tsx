/** The token's name and role, the colour scheme switch, and logout. */

import type { SessionView } from '@ashlar/contract'
import { Box, Group, Text, useComputedColorScheme, useMantineColorScheme } from '@mantine/core'
import { LogOut, Moon, Sun } from 'lucide-react'
import { logOut } from '../api/session.ts'
import { notifyFailure } from '../api/use-change.ts'
import { IconButton } from '../ui/icon-button.tsx'

export function Account({ session }: { session: SessionView }) {
  // Without `keepTransitions`, Mantine injects a style element to suppress them.
  const { setColorScheme } = useMantineColorScheme({ keepTransitions: true })
  const other = useComputedColorScheme() === 'dark' ? 'light' : 'dark'
  return (
    <Group gap={2} wrap="nowrap" pl={10} pt={12} style={{ borderTop: '1px solid var(--line)' }}>
      <Box flex={1} miw={0}>
        <Text fw={560} truncate>
          {session.name}
        </Text>
        <Text size="xs" c="dimmed">
          {session.role === 'admin' ? 'Administrator' : 'Read-only'}
        </Text>
      </Box>
      <IconButton
        label={`Switch to ${other} theme`}
        icon={other === 'dark' ? Moon : Sun}
        onClick={() => setColorScheme(other)}
      />
      <IconButton
        label="Log out"
        icon={LogOut}
        onClick={() => void logOut().catch(notifyFailure)}
      />
    </Group>
  )
}
