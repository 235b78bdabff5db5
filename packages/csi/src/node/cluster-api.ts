/** Calls the Kubernetes API with the service account of the plug-in's pod. */

import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'

const ACCOUNT_DIRECTORY = '/var/run/secrets/kubernetes.io/serviceaccount'
const REPLY_MS_MAX = 10_000

/** A GET, or a POST of `body`. Rejects with the server's reason. */
export type ClusterApi = (path: string, body?: object) => Promise<unknown>

/** Undefined outside a pod, and in a pod without a token. */
export function clusterApi(): ClusterApi | undefined {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
  if (host === undefined || !existsSync(`${ACCOUNT_DIRECTORY}/token`)) return undefined
  // kubelet rotates these files.
  const read = (name: string): string => readFileSync(`${ACCOUNT_DIRECTORY}/${name}`, 'utf8')
  return async (path, body) => {
    const outgoing = request({
      host,
      port,
      path,
      method: body === undefined ? 'GET' : 'POST',
      agent: false,
      ca: read('ca.crt'),
      headers: {
        authorization: `Bearer ${read('token').trim()}`,
        'content-type': 'application/json',
      },
      signal: AbortSignal.timeout(REPLY_MS_MAX),
    })
    // An error during the reply also ends the reply's stream.
    outgoing.on('error', () => {})
    const [incoming] = (await once(outgoing.end(JSON.stringify(body)), 'response')) as [
      IncomingMessage,
    ]
    const reply = await json(incoming)
    if ((incoming.statusCode ?? 500) < 300) return reply
    throw new Error((reply as { message?: string }).message ?? `status ${incoming.statusCode}`)
  }
}
