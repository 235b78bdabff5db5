/**
 * `volume status`: processes, their file systems, clients and internal state
 * (cli/src/cli-rpc-ops.c).
 */

import { type DaemonKind, DAEMONS, type StatusDetail, type VolumeProcesses } from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import type { Command, CommandInput } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { taskBlock } from '../jobs/text.ts'
import { cliOutput, element } from '../xml.ts'
import { processStateLines } from './process-text.ts'
import {
  clientLines,
  clientListLines,
  detailLines,
  processLines,
  taskLines,
} from './status-text.ts'
import { parseStatusWords, type StatusType, type StatusWords } from './status-words.ts'
import { statusElement } from './status-xml.ts'

const CONCURRENT_QUERIES = 16

/** The detail to request from glusterd for each status type. */
const DETAILS: Readonly<Partial<Record<StatusType, StatusDetail>>> = {
  detail: 'filesystem',
  clients: 'clients',
  'client-list': 'clients',
  mem: 'memory',
  inode: 'inodes',
  fd: 'fds',
  callpool: 'calls',
}

/** GlusterFS's error message for a daemon that Ashlar does not have. */
function daemonError({ volume, daemon }: StatusWords): string | undefined {
  switch (daemon) {
    case 'bitd':
    case 'scrub':
      return `Bitrot detection has no daemon. See gluster volume bitrot ${volume} scrub status`
    default:
      return undefined
  }
}

export const volumeStatus: Command = async input => {
  const words = parseStatusWords(input.words)
  if (words.volume === 'all') return statusOfAll(input, words)
  const form = {
    text: (message: string) => message,
    operation: { name: 'volStatus', output: (message: string) => message },
  }
  return reporting(input, form, async () => {
    const answer = await fetchStatus(input, words.volume, words)
    const complaint = daemonError(words)
    if (complaint !== undefined) {
      throw new RefusedError({ code: 'OPTION_REFUSED', message: complaint, exitStatus: 1 })
    }
    return show(input, {
      json: { volumes: [answer] },
      xml: () => document([answer], words),
      text: () => input.terminal.out(statusText(answer, words)),
    })
  })
}

function fetchStatus(
  input: CommandInput,
  volume: string,
  words: StatusWords,
): Promise<VolumeProcesses> {
  const kinds = Object.keys(DAEMONS) as DaemonKind[]
  const daemon = kinds.find(kind => DAEMONS[kind].word === words.daemon)
  const query = { detail: DETAILS[words.type], brick: words.brick, daemon }
  return input.api.call('getVolumeStatus', { name: volume, query })
}

async function statusOfAll(input: CommandInput, words: StatusWords): Promise<number> {
  const volumes = await input.api.call('listVolumes')
  const names = volumes.filter(({ status }) => status === 'started').map(({ name }) => name)
  const started: VolumeProcesses[] = []
  // In parallel, so that a server that does not reply costs one timeout and not one per volume.
  for (let at = 0; at < names.length; at += CONCURRENT_QUERIES) {
    const batch = names.slice(at, at + CONCURRENT_QUERIES)
    started.push(...(await Promise.all(batch.map(name => fetchStatus(input, name, words)))))
  }
  const answers = new Map(started.map(answer => [answer.volume, answer]))
  return show(input, {
    json: { volumes: started },
    xml: () => document(started, words),
    text: () => {
      if (volumes.length === 0) input.terminal.err('No volumes present')
      for (const { name } of volumes) {
        const answer = answers.get(name)
        if (answer === undefined) input.terminal.err(`Volume ${name} is not started`)
        input.terminal.out(answer === undefined ? ' ' : statusText(answer, words))
      }
    },
  })
}

function document(answers: readonly VolumeProcesses[], words: StatusWords): string {
  const volumes = answers.map(answer => statusElement(answer, words))
  return cliOutput(SUCCESS, [element('volStatus', [element('volumes', volumes)])])
}

function statusText(answer: VolumeProcesses, words: StatusWords): string {
  const tasks = taskLines(answer.volume, answer.job && taskBlock(answer.job))
  const lines = (): string[] => {
    switch (words.type) {
      case 'detail':
        return detailLines(answer)
      case 'clients':
        return clientLines(answer)
      case 'client-list':
        return clientListLines(answer)
      case 'tasks':
        return tasks
      case 'mem':
      case 'inode':
      case 'fd':
      case 'callpool':
        return processStateLines(answer, words.type, words.daemon !== undefined)
      default: {
        const narrowed = words.brick !== undefined || words.daemon !== undefined
        return narrowed ? processLines(answer) : [...processLines(answer), ...tasks]
      }
    }
  }
  return lines().join('\n')
}
