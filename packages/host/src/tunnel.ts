/** The connections of geo-replication to the API of another pool, with the token of an invitation. */

import { request, type RequestOptions } from 'node:https'
import type { Socket } from 'node:net'
import { type Network, offlineNetwork, type TcpAddress } from '@ashlar/core'
import { systemAuthorities } from './authorities.ts'

/** Begins the reason for a closed tunnel if the server has refused it. */
export const TUNNEL_REFUSED = 'refused: '

export interface TunnelCredentials {
  readonly token: string
  /** Of the other pool's API. Null: the system's authorities. */
  readonly authority: string | null
}

export interface TunnelSettings extends TunnelCredentials {
  /** Of the CONNECT request. */
  readonly target: string
  /** The header in which a refusal has its reason. */
  readonly refusalHeader: string
}

/** A pool's authority signs only its own listeners, so any name of a server will do. */
export function tunnelRequest(
  { host, port }: TcpAddress,
  { token, authority }: TunnelCredentials,
): Omit<RequestOptions, 'headers'> & { readonly headers: Readonly<Record<string, string>> } {
  const trust =
    authority === null
      ? { ca: systemAuthorities() }
      : { ca: authority, checkServerIdentity: () => undefined }
  return { host, port, agent: false, headers: { authorization: `Bearer ${token}` }, ...trust }
}

/** A network whose connections are HTTP tunnels over TLS. */
export function tunnelNetwork(settings: TunnelSettings): Network {
  return {
    ...offlineNetwork,
    connect(address, handler) {
      let socket: Socket | undefined
      let closed = false
      const options = tunnelRequest(address as TcpAddress, settings)
      const opening = request({ ...options, method: 'CONNECT', path: settings.target })
      const close = (reason: string): void => {
        if (closed) return
        closed = true
        opening.destroy()
        socket?.destroy()
        queueMicrotask(() => handler.closed(reason))
      }
      opening.on('error', error => close(error.message))
      opening.on('connect', ({ statusCode, headers }, tunnel: Socket) => {
        socket = tunnel.setNoDelay(true)
        tunnel.on('error', error => close(error.message))
        tunnel.on('close', () => close('the connection was closed'))
        const refusal = headers[settings.refusalHeader] ?? `HTTP ${statusCode}`
        if (statusCode !== 200) return close(`${TUNNEL_REFUSED}${String(refusal)}`)
        tunnel.on('data', (data: Buffer) => handler.received(data, data.length))
        tunnel.on('drain', () => handler.drained())
        handler.opened()
      })
      opening.end()
      return {
        remote: address,
        local: address,
        get queued() {
          return socket?.writableLength ?? 0
        },
        write(chunks) {
          socket?.cork()
          for (const chunk of chunks) socket?.write(chunk)
          socket?.uncork()
        },
        pause: () => void socket?.pause(),
        resume: () => void socket?.resume(),
        close: () => close('closed'),
      }
    },
  }
}
