/** UpperNameLocks: the entrylks of the translators above distribute. The first subvolume that is up grants one, and must get its unlock. */

import {
  type Ctx,
  EntrylkCommand,
  type FopArgs,
  type Inode,
  type Reply,
  type Subvolume,
} from '@ashlar/core'

type Send = (child: Subvolume) => Promise<Reply<'entrylk'>>

export class UpperNameLocks {
  readonly #granters = new Map<string, Subvolume>()

  /** Wraps `send`, which is called with the subvolume that would serve a new request. */
  routing(
    { lkOwner }: Ctx,
    { gfid }: Inode,
    { domain, name, command }: Omit<FopArgs['entrylk'], 'loc'>,
    send: Send,
  ): Send {
    const key = [gfid, domain, lkOwner, name].join('/')
    if (command === EntrylkCommand.UNLOCK) {
      const granter = this.#granters.get(key)
      this.#granters.delete(key)
      return child => send(granter ?? child)
    }
    return async child => {
      const reply = await send(child)
      if (reply.ok) this.#granters.set(key, child)
      return reply
    }
  }
}
