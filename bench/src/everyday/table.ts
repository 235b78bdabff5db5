/** The result of the everyday benchmark as a Markdown table. */

import { markdownTable, median } from '../report.ts'
import type { Row } from './rows.ts'

const TITLES = new Map([
  ['local', 'Local disk'],
  ['glusterfs', 'GlusterFS'],
  ['tuned', 'GlusterFS, tuned'],
  ['moosefs', 'MooseFS'],
  ['ashlar', 'Ashlar'],
])
export const SYSTEM_NAMES: readonly string[] = [...TITLES.keys()]
const PEERS = ['glusterfs', 'moosefs']

/** Seconds of each round, by row and system. */
export type Times = Map<Row, Record<string, number[]>>

/** Median seconds, and how many times as fast as each peer Ashlar is. */
export function table(times: Times): string {
  const measured = SYSTEM_NAMES.filter(name => [...times.values()].some(row => name in row))
  const peers = measured.includes('ashlar') ? PEERS.filter(name => measured.includes(name)) : []
  const lines = [...times].map(([row, seconds]) => {
    const medians = new Map(Object.entries(seconds).map(([name, all]) => [name, median(all)]))
    const own = medians.get('ashlar')
    const ratios = peers.map(name => {
      const peer = medians.get(name)
      return peer === undefined || own === undefined ? '' : `${(peer / own).toFixed(2)}×`
    })
    return [row.name, ...measured.map(name => medians.get(name)?.toFixed(3) ?? ''), ...ratios]
  })
  const titles = measured.map(name => TITLES.get(name) as string)
  const ratioTitles = peers.map(name => `Ratio to ${TITLES.get(name)}`)
  return markdownTable(['Seconds', ...titles, ...ratioTitles], lines)
}
