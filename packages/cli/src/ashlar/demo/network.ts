/** The demo's host name and ports. */

import { lookup } from 'node:dns/promises'
import { type AddressInfo, createServer } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { GLUSTERD_PORT } from '@ashlar/core'
import { DemoError } from './programs.ts'

/** `standard` if it is free, otherwise any free port. */
export async function listeningPort(standard = GLUSTERD_PORT): Promise<number> {
  const port = (await tryPort(standard)) ?? (await tryPort(0))
  if (port === undefined) throw new DemoError('There is no free TCP port.')
  return port
}

/** The first of four consecutive free ports, as the glusterds of a pool need them. */
export async function freePortBlock(): Promise<number> {
  for (let port = GLUSTERD_PORT; port < GLUSTERD_PORT + 1000; port += 10) {
    const free = await Promise.all([0, 1, 2, 3].map(offset => isFree(port + offset)))
    if (free.every(Boolean)) return port
  }
  throw new DemoError(`There are no four consecutive free ports near ${GLUSTERD_PORT}.`)
}

export async function isFree(port: number): Promise<boolean> {
  return (await tryPort(port)) !== undefined
}

function tryPort(port: number): Promise<number | undefined> {
  return new Promise(resolve => {
    const server = createServer()
    server.once('error', () => resolve(undefined))
    server.listen(port, '0.0.0.0', () => {
      const { port: bound } = server.address() as AddressInfo
      server.close(() => resolve(bound))
    })
  })
}

/** A name of this machine that its own processes, and if possible others, can reach. */
export async function brickHost(): Promise<string> {
  const own = Object.values(networkInterfaces()).flatMap(entries => entries ?? [])
  const addresses = new Set(own.map(entry => entry.address))
  const name = hostname()
  try {
    const { address } = await lookup(name)
    const reachable = address.startsWith('127.') || addresses.has(address)
    // `volume create` rejects `localhost`, which each client would resolve to itself.
    if (reachable && name !== 'localhost') return name
  } catch {
    // The host name does not resolve; fall back to an address.
  }
  const address = own.find(entry => entry.family === 'IPv4' && !entry.internal)?.address
  if (address !== undefined) return address
  throw new DemoError(
    `This machine is called ${name}, which others cannot reach it by, and has no address of a network. ` +
      'Give it a name (hostname NAME) and add that to /etc/hosts.',
  )
}
