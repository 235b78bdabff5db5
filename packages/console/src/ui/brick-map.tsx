/** A picture of a volume: one row for each set, and one column for each server where those fit. */

import { Group, Text } from '@mantine/core'
import { useElementSize } from '@mantine/hooks'
import { Server } from 'lucide-react'
import { Fragment, type ReactNode } from 'react'
import './brick-map.css'

/** In pixels, with their gaps. */
const HEADING_WIDTH = 130
const COLUMN_WIDTH = 198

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
  const { ref, width } = useElementSize()
  const fits = width === 0 || width >= HEADING_WIDTH + servers.length * COLUMN_WIDTH
  return (
    <div ref={ref} role="group" aria-label="Bricks by set and server">
      {fits ? (
        <Columns sets={sets} tile={tile} servers={servers} />
      ) : (
        <Rows sets={sets} tile={tile} />
      )}
    </div>
  )
}

/** The bricks of a set wrap, and each is labelled with its server. */
function Rows<B extends Placed>({ sets, tile }: BrickMapProps<B>) {
  return sets.map(({ heading, bricks }, index) => (
    <div key={index} className="brick-map-row">
      <div>{heading}</div>
      <div className="brick-map-cell">
        {bricks.map(brick => (
          <div key={`${brick.serverId} ${brick.path}`}>
            <ServerLabel host={brick.host} />
            {tile(brick)}
          </div>
        ))}
      </div>
    </div>
  ))
}

function Columns<B extends Placed>({
  sets,
  tile,
  servers,
}: BrickMapProps<B> & { servers: [id: string, host: string][] }) {
  return (
    <div className="brick-map" tabIndex={0}>
      <table>
        <thead>
          <tr>
            <td />
            {servers.map(([id, host]) => (
              <th key={id} scope="col">
                <ServerLabel host={host} />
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

function ServerLabel({ host }: { host: string }) {
  return (
    <Group gap={6} wrap="nowrap" c="dimmed">
      <Server size={14} />
      <Text size="xs" fw={560} truncate>
        {host}
      </Text>
    </Group>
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
