/** Exchanges a token for a session cookie. The token itself is not stored. */

import { Button, Center, Stack, Text, TextInput, Title } from '@mantine/core'
import { useDocumentTitle } from '@mantine/hooks'
import { useState } from 'react'
import { logIn, useIsSessionLost } from '../api/session.ts'
import { useChange } from '../api/use-change.ts'
import { Command } from '../ui/command.tsx'
import { Form } from '../ui/form.tsx'
import { Notice } from '../ui/notice.tsx'
import { Panel } from '../ui/panel.tsx'
import { Brand } from './brand.tsx'

export function LoginPage() {
  useDocumentTitle('Log in · Ashlar')
  const [token, setToken] = useState('')
  const login = useChange({ run: () => logIn(token) })
  const isSessionLost = useIsSessionLost()
  return (
    <Center component="main" mih="90vh" p="md">
      <Stack w={440} maw="100%" gap="xl">
        <Center>
          <Brand size={40} />
        </Center>
        <Panel>
          <Form onSubmit={login.start}>
            <Stack p="xs">
              <Title fz="lg">Log in to this pool</Title>
              {isSessionLost && (
                <Notice tone="info">
                  Your session has ended. That happens after 12 hours, when glusterd restarts, and
                  when the token is revoked.
                </Notice>
              )}
              <TextInput
                label="Token"
                type="password"
                autoComplete="current-password"
                required
                withAsterisk={false}
                autoFocus
                value={token}
                onChange={event => setToken(event.target.value)}
                error={login.error?.message}
                errorProps={{ role: 'alert' }}
              />
              <Button type="submit" loading={login.isPending}>
                Log in
              </Button>
              <Text c="dimmed" size="xs" mt="xs" mb={-8}>
                To create a token, run this as root on any server:
              </Text>
              <Command text="gluster api token create NAME admin" />
            </Stack>
          </Form>
        </Panel>
      </Stack>
    </Center>
  )
}
