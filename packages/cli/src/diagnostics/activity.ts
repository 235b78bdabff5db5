/** `volume activity`: which client loads the volume now, and which brick is slow. */

import { type Load, printable, readDuration, sizeText, type VolumeActivity } from '@ashlar/contract'
import { type Command, UsageError } from '../command.ts'
import { report, table } from '../management/output.ts'
import { countOf, joinUnits, keywords } from '../management/words.ts'

const LOAD_TITLES = ['Ops/s', 'Read/s', 'Written/s', 'Latency', 'Pending']

export const volumeActivity: Command = input => {
  const [name, ...rest] = input.words
  if (name === undefined) throw new UsageError('')
  const seconds = countOf(
    keywords(joinUnits(rest), { valued: ['seconds'] }),
    'seconds',
    readDuration,
  )
  const request = input.api.call('getVolumeActivity', { name, query: { seconds } })
  return report(input, { title: 'volume activity', key: 'activity' }, request, activityLines)
}

/** A client chooses its own names. */
function activityLines({ volume, seconds, clients, bricks }: VolumeActivity): string[] {
  const ofClients = clients.map(client => {
    const { address, host, process, pid, certificateName } = client
    const who = certificateName === undefined ? process : `${process} (${certificateName})`
    return [...[address, host ?? '-', who].map(printable), String(pid ?? '-'), ...loadCells(client)]
  })
  const ofBricks = bricks.map(brick => [
    printable(`${brick.host}:${brick.path}`),
    ...loadCells(brick),
  ])
  return [
    `Activity of volume ${volume} during ${seconds} s`,
    '',
    ...table([['Client', 'Host', 'Process', 'Pid', ...LOAD_TITLES], ...ofClients]),
    '',
    ...table([['Brick', ...LOAD_TITLES], ...ofBricks]),
  ]
}

function loadCells(load: Load): string[] {
  const { operationsPerSecond, readBytesPerSecond, writtenBytesPerSecond, latencyMs, pending } =
    load
  return [
    String(Math.ceil(operationsPerSecond)),
    sizeText(readBytesPerSecond),
    sizeText(writtenBytesPerSecond),
    latencyMs === null ? '-' : `${latencyMs.toFixed(latencyMs < 10 ? 2 : 0)} ms`,
    String(pending),
  ]
}
