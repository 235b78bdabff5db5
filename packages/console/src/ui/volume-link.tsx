/** A link to a volume's page. */

import { Anchor } from '@mantine/core'
import { Link } from 'wouter'

export function volumePath(name: string, tab?: string): string {
  return `/volumes/${encodeURIComponent(name)}${tab === undefined ? '' : `/${tab}`}`
}

export function VolumeLink({ name, tab }: { name: string; tab?: string }) {
  return (
    <Anchor component={Link} href={volumePath(name, tab)} fw={580}>
      {name}
    </Anchor>
  )
}
