/** Invitations in text form, and a primary's requests to the API of its secondary. */

import { request } from 'node:https'
import { errorBody, ManagementError } from '@ashlar/contract'
import type { Clock, TcpAddress } from '@ashlar/core'
import { tunnelRequest } from '@ashlar/host'
import {
  type Pairing,
  pairingSchema,
  type Session,
} from '../../model/definition/geo-replication.ts'
import { isHostName } from '../../system/addresses.ts'

const PREFIX = 'ashlar_geo_'
const CONNECT_MS_MAX = 10_000
/** The reply can wait for a snapshot. */
const REPLY_MS_MAX = 1_800_000
const REPLY_BYTES_MAX = 65_536

export function invitationText(pairing: Pairing): string {
  return PREFIX + Buffer.from(JSON.stringify(pairing)).toString('base64url')
}

export function parseInvitation(text: string): Pairing {
  try {
    const json = Buffer.from(text.trim().slice(PREFIX.length), 'base64url').toString()
    const pairing = pairingSchema.parse(JSON.parse(json))
    if (text.trim().startsWith(PREFIX) && pairing.hosts.every(isHostName)) return pairing
  } catch {
    // The message below covers every kind of damage.
  }
  const message = `This is no invitation. Give the whole last line that 'invite' has printed on the secondary; it begins with ${PREFIX}`
  throw new ManagementError('REQUEST_INVALID', message)
}

export function parseSecondary(text: string): { host: string; volume: string } {
  const [, host = '', volume = ''] = /^(.+)::([\w-]+)$/.exec(text) ?? []
  if (isHostName(host)) return { host, volume }
  throw new ManagementError('REQUEST_INVALID', `Invalid secondary ${text}: use HOST::VOLUME`)
}

/** The host that the operator has named comes first. */
export function addressesOf({ secondary, pairing }: Session): TcpAddress[] {
  const hosts = new Set([parseSecondary(secondary).host, ...pairing.hosts])
  return [...hosts].map(host => ({ host, port: pairing.port }))
}

/** Tries the servers of the secondary in turn. Throws ManagementError. */
export async function callSecondary(
  clock: Clock,
  session: Session,
  path: string,
  body: object,
): Promise<unknown> {
  const failures: string[] = []
  for (const address of addressesOf(session)) {
    const reply = await post(clock, address, session.pairing, path, body).catch((error: Error) => {
      failures.push(`${address.host}:${address.port}: ${error.message}`)
    })
    if (reply === undefined) continue
    if (reply.status < 400) return reply.body
    const message = errorBody.safeParse(reply.body).data?.message ?? `HTTP ${reply.status}`
    throw new ManagementError('GEO_REPLICATION_REFUSED', `${session.secondary} refuses: ${message}`)
  }
  const message = `The API of ${session.secondary} cannot be reached. ${failures.join('; ')}`
  throw new ManagementError('PEER_UNREACHABLE', message)
}

function post(clock: Clock, address: TcpAddress, pairing: Pairing, path: string, body: object) {
  return new Promise<{ status: number; body: unknown }>((resolve, reject) => {
    const options = tunnelRequest(address, pairing)
    const headers = { ...options.headers, 'content-type': 'application/json' }
    const sent = request({ ...options, method: 'POST', path, headers })
    const giveUp = (): void => void sent.destroy(new Error('no reply'))
    const [connecting, waiting] = [CONNECT_MS_MAX, REPLY_MS_MAX].map(ms => clock.after(ms, giveUp))
    sent.on('socket', socket => socket.once('secureConnect', () => connecting?.cancel()))
    sent.on('close', () => {
      connecting?.cancel()
      waiting?.cancel()
    })
    sent.on('error', reject)
    sent.on('response', response => {
      let text = ''
      response.setEncoding('utf8').on('error', reject)
      response.on('data', (part: string) => {
        text += part
        if (text.length > REPLY_BYTES_MAX) sent.destroy(new Error('the reply is too long'))
      })
      response.on('end', () => {
        try {
          resolve({ status: response.statusCode ?? 0, body: JSON.parse(text) })
        } catch {
          reject(new Error('the reply is not JSON'))
        }
      })
    })
    sent.end(JSON.stringify(body))
  })
}
