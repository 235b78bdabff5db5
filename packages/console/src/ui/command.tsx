/** A shell command or a secret, with a button that copies it. */

import { Group, Text } from '@mantine/core'
import { useClipboard } from '@mantine/hooks'
import { Check, Copy } from 'lucide-react'
import { IconButton } from './icon-button.tsx'

export function Command({ text }: { text: string }) {
  const { copy, copied } = useClipboard()
  return (
    <Group
      gap="xs"
      wrap="nowrap"
      justify="space-between"
      p="2 2 2 10"
      bg="var(--inset)"
      bd="1px solid var(--line)"
      bdrs="md"
    >
      <Text component="code" ff="monospace" size="xs" style={{ overflowWrap: 'anywhere' }}>
        {text}
      </Text>
      <IconButton
        label={copied ? 'Copied' : 'Copy'}
        icon={copied ? Check : Copy}
        onClick={() => copy(text)}
      />
    </Group>
  )
}
