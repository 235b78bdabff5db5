/**
 * Connection: the source's protocol/client to the destination. It shares the source's inodes and fds,
 * so that fops can be forwarded over it after the commit.
 */

import {
  Dict,
  errnoText,
  type Fops,
  gfidText,
  parseOptions,
  ROOT_CTX,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { type Send, SessionError } from '../mirror/commands.ts'
import type { Self } from '../posix/options.ts'
import { DATA_KEY, moveCall, type MoveRequest } from './protocol.ts'

export class Connection {
  readonly client: Xlator
  up = false
  readonly #self: Self
  readonly #secret: string

  constructor(self: Self, { destination, secret }: MoveRequest) {
    this.#self = self
    this.#secret = secret
    const name = `${self.name}-move`
    const texts = new Map(Object.entries(destination))
    const { type, options, create } = self.graph.definition('protocol/client')
    this.client = create({
      ...self,
      name,
      type,
      options: parseOptions(options, texts),
      texts,
      graph: { ...self.graph, leaves: [name] },
      notify: ({ kind }) => {
        if (kind === 'child-up' || kind === 'child-down') this.up = kind === 'child-up'
      },
    } as XlatorSelf)
    void this.client.start?.()
  }

  close(): void {
    this.up = false
    void this.client.stop?.()
  }

  /** Returns the function that sends the commands of a new session. */
  session(): Send {
    const session = gfidText(this.#self.env.random.uuid())
    return async (name, args, data) => {
      const command = { secret: this.#secret, session, name, args }
      const xdata = data && new Dict().setBytes(DATA_KEY, data)
      const reply = await moveCall.send(this.client as Fops, ROOT_CTX, command, xdata)
      if (!reply.ok)
        throw new SessionError(`the destination brick is not available: ${errnoText(reply.errno)}`)
      const { result } = reply
      if ('value' in result) return result.value as never
      const message = `destination brick: ${result.error}`
      throw result.transient === true ? new SessionError(message) : new Error(message)
    }
  }
}
