/**
 * `peer probe`, `peer detach` and `volume sync`.
 */

import { isIP } from 'node:net'
import type { ManagementErrorCode } from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, type CommandInput, sure, UsageError } from '../command.ts'
import { type FailureForm, reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element } from '../xml.ts'

/** opErrno in GlusterFS's documents: its GF_PROBE_* and GF_DEPROBE_* codes, or an errno. */
const PROBE_OUTCOMES = { joined: 0, localhost: 1, known: 2 } as const
const PROBE_ERRORS: Partial<Record<ManagementErrorCode, number>> = {
  PEER_REFUSED: 3,
  QUORUM_LOST: 8,
  PEER_UNREACHABLE: 107,
}
const DETACH_ERRORS: Partial<Record<ManagementErrorCode, number>> = {
  PEER_REFUSED: 1,
  HOST_UNKNOWN: 2,
  PEER_HAS_BRICKS: 3,
  PEER_UNREACHABLE: 4,
  QUORUM_LOST: 5,
}
/** GlusterFS's exit status of a failed `volume sync`. */
const SYNC_FAILED = 2

const DETACH_QUESTION =
  'All clients mounted through the peer which is getting detached need to be remounted using one ' +
  'of the other active peers in the trusted storage pool to ensure client gets notification on ' +
  'any changes done on the gluster configuration and if the same has been done do you want to ' +
  'proceed?'
const SYNC_QUESTION =
  'Sync volume may make data inaccessible while the sync is in progress. Do you want to continue?'

export const peerProbe: Command = async input => {
  const [host] = input.words
  if (host === undefined || input.words.length > 1) throw new UsageError('')
  if (isIP(host) === 0 && !/^\w[\w.-]*$/.test(host)) {
    throw new UsageError(`${host} is an invalid address`)
  }
  return reporting(input, peerFailure('probe', PROBE_ERRORS), async () => {
    const result = await input.api.call('probePeer', { body: { host } })
    return showPeerResult(input, 'probe', {
      json: { probe: result },
      errno: PROBE_OUTCOMES[result.outcome],
      message: result.message,
    })
  })
}

export const peerDetach: Command = async input => {
  const [host, word] = input.words
  if (host === undefined || input.words.length > 2) throw new UsageError('')
  if (word !== undefined && word !== 'force') throw new UsageError('')
  if (!sure(input, DETACH_QUESTION)) return 0
  return reporting(input, peerFailure('detach', DETACH_ERRORS), async () => {
    const peer = await input.api.call('detachPeer', { host, query: { force: word === 'force' } })
    return showPeerResult(input, 'detach', { json: { peer }, errno: 0, message: 'success' })
  })
}

export const volumeSync: Command = async input => {
  const [host, name = 'all'] = input.words
  if (host === undefined || input.words.length > 2) throw new UsageError('')
  if (!sure(input, SYNC_QUESTION)) return 0
  const text = (message: string): string => `volume sync: failed: ${message}`
  return reporting(input, { text, operation: { name: 'volSync', output: text } }, async () => {
    const request = name === 'all' ? { host } : { host, volume: name }
    await input.api.call('syncPool', { body: request }).catch((error: unknown) => {
      if (!(error instanceof RefusedError)) throw error
      throw new RefusedError({ ...error.body, exitStatus: SYNC_FAILED })
    })
    const success = 'volume sync: success'
    return show(input, {
      json: { sync: request },
      xml: () => cliOutput(SUCCESS, [element('cliOp', 'volSync'), element('output', success)]),
      text: () => input.terminal.out(success),
    })
  })
}

function peerFailure(
  verb: string,
  errnos: Partial<Record<ManagementErrorCode, number>>,
): FailureForm {
  return {
    text: message => `peer ${verb}: failed: ${message}`,
    result: ({ code }) => ({ ret: code === 'PEER_HAS_BRICKS' ? 1 : -1, errno: errnos[code] ?? 0 }),
  }
}

function showPeerResult(
  input: CommandInput,
  verb: string,
  { json, errno, message }: { json: unknown; errno: number; message: string },
): number {
  return show(input, {
    json,
    xml: () => cliOutput({ ...SUCCESS, errno }, [element('output', message)]),
    text: () => input.terminal.out(`peer ${verb}: ${message}`),
  })
}
