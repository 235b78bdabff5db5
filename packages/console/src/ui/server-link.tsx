/** A link to a server's page. */

import { Anchor } from '@mantine/core'
import { Link } from 'wouter'

export function serverPath(id: string): string {
  return `/servers/${encodeURIComponent(id)}`
}

export function ServerLink({ id, name }: { id: string; name: string }) {
  return (
    <Anchor component={Link} href={serverPath(id)} fw={580}>
      {name}
    </Anchor>
  )
}
