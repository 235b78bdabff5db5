/** A picture of a volume: one row for each set, and one column for each server. */

import { Group, Text } from '@mantine/core'
import { Server } from 'lucide-react'
import { Fragment, type ReactNode } from 'react'
import './brick-map.css'

interface Placed {
  readonly host: string
  readonly path: string
  readonly serverId: string
}

interface BrickMapProps<B extends Placed> {
  readonly sets: readonly { readonly heading: ReactNode; readonly bricks: readonly B[] }[]
  readonly tile: (brick: B) => ReactNode
}

export function BrickMap<B extends Placed>({ sets, tile }: BrickMapProps<B>) {
  const servers = [...new Map(sets.flatMap(set => set.bricks.map(b => [b.serverId, b.host])))]
  return (
    <div className="brick-map" tabIndex={0} role="group" aria-label="Bricks by set and server">
      <table>
        <thead>
          <tr>
            <td />
            {servers.map(([id, host]) => (
              <th key={id} scope="col">
                <Group gap={6} wrap="nowrap" c="dimmed">
                  <Server size={14} />
                  <Text size="xs" fw={560}>
                    {host}
                  </Text>
                </Group>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {sets.map(({ heading, bricks }, index) => (
            <tr key={index}>
              <th scope="row">{heading}</th>
              {servers.map(([id]) => (
                <td key={id}>
                  <div className="brick-map-cell">
                    {bricks
                      .filter(brick => brick.serverId === id)
                      .map(brick => (
                        <Fragment key={brick.path}>{tile(brick)}</Fragment>
                      ))}
                  </div>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

/** Cuts a long path at its start, since the end tells bricks apart. */
export function BrickPath({ path }: { path: string }) {
  return (
    <div className="brick-path" title={path}>
      <bdi>{path}</bdi>
    </div>
  )
}
