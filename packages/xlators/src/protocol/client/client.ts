/**
 * The client translator: one brick of a volume, reached over the network.
 */

import {
  Dict,
  type Ctx,
  type Fd,
  type FopArgs,
  IPC_NAMES_RETURNED,
  IPC_UPCALL,
  IPC_WATCH,
  NAMES_LEASE,
  onBug,
  isSnapdClient,
  OptionError,
  ROOT_CTX,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { ANNOUNCED_GROWTH, NEEDS_PARTNER, SYNC_BEGUN, SYNC_DONE } from '@ashlar/formats'
import { callbackProgram, type Reader } from '@ashlar/wire'
import { batchLink } from './batches.ts'
import { eventOf } from './callbacks.ts'
import { compoundFop } from './compound.ts'
import { Cookies } from './cookies.ts'
import { entryFops } from './entry-fops.ts'
import { fdFops } from './fd-fops.ts'
import { inodeFops } from './inode-fops.ts'
import { Link } from './link.ts'
import { lockFops } from './lock-fops.ts'
import { loneLocks, withLoneLocks } from './lone-brick.ts'
import { withLoneWrites } from './lone-writes.ts'
import type { ClientOptions } from './options.ts'
import { Peer } from './peer.ts'
import { openLate, recover } from './recovery.ts'
import { beforeRelease, releaseRemote } from './release.ts'
import { Subscription } from './subscription.ts'

/** Throws OptionError when the volfile does not say where the brick is. */
export function makeClient(self: XlatorSelf<ClientOptions>): Xlator {
  const { options } = self
  if (options['remote-subvolume'] === undefined) {
    throw new OptionError(`${self.name} has no option remote-subvolume`)
  }
  if (
    options['remote-host'] === undefined &&
    !isSnapdClient({ options: self.texts }) &&
    options['transport.socket.connect-path'] === undefined
  ) {
    throw new OptionError(`${self.name} has no option remote-host`)
  }

  /** The last upcall registration. A brick that restarts, or was down at the time, needs it again. */
  let registration: FopArgs['ipc'] | undefined
  let filesOfSet: ReadonlyMap<Fd, Ctx> = new Map()
  const subscription = new Subscription(self, () => fops.ipc(ROOT_CTX, { op: IPC_WATCH }))
  const peer: Peer = new Peer(self, {
    admitted: () => recover(link, filesOfSet),
    lost: () => {
      subscription.stop()
      link.fds.lose()
    },
    up: behind => {
      locks?.bricksChanged()
      if (registration !== undefined) sendIpc(registration)
      if (self.graph.process.watchesChanges === true && peer.capabilities.isAshlar)
        subscription.start()
      self.notify(behind ? { kind: 'child-up', behind } : { kind: 'child-up' })
    },
    down: () => {
      subscription.stop()
      locks?.bricksChanged()
      self.notify({ kind: 'child-down' })
    },
    refused: reason => self.notify({ kind: 'auth-failed', reason }),
    callback: (program, procedure, reader) => callback(program, procedure, reader),
  })
  const position = self.graph.leaves.indexOf(self.name)
  const cookies = new Cookies(self.graph.leaves.length, Math.max(position, 0))
  const link = new Link(self, peer, cookies)

  function callback(program: number, procedure: number, reader: Reader): void {
    if (program !== callbackProgram.number) return
    if (procedure === callbackProgram.procedures.FETCHSPEC.num)
      self.graph.process.volfileOutdated?.()
    peer.liveness.callback(procedure, reader)
    const event = eventOf(procedure, reader)
    if (event === undefined) return
    switch (event.kind) {
      case ANNOUNCED_GROWTH:
        return peer.hasGrowth(event.value)
      case NEEDS_PARTNER:
        peer.liveness.needsPartner = event.value !== 0
        return
      case SYNC_BEGUN:
        return peer.cache.syncBegun(event.value)
      case SYNC_DONE:
        return peer.cache.syncDone(event.value)
      case 'child-up':
        return peer.childUp()
      case 'child-down':
        return peer.childDown()
      default:
        self.notify(event)
    }
    if (event.kind === 'watches-lost') subscription.renew()
    if (event.kind === 'names-recall') returnLease(event.lease)
  }

  /** Returns a recalled lease. The translators above have been notified and no longer use it. */
  function returnLease(lease: string): void {
    sendIpc({ op: IPC_NAMES_RETURNED, xdata: new Dict().setString(NAMES_LEASE, lease) })
  }

  function sendIpc(args: FopArgs['ipc']): void {
    fops.ipc(ROOT_CTX, args).catch(onBug(self.env, 'an ipc'))
  }

  const plain = { ...entryFops(link), ...inodeFops(link), ...fdFops(link), ...lockFops(link) }
  const releasing = { ...plain, ...beforeRelease(link, plain) }
  const observed = { ...releasing, ...peer.cache.observe(releasing) }
  // A brick that is in no set is a set of one, and keeps its unsynced writes and its locks itself.
  const fops = self.isInSet ? observed : withLoneWrites(self, peer.cache, observed)
  const locks = self.isInSet ? undefined : loneLocks(self, peer.state, fops)
  const all = { ...fops, ...compoundFop(link, fops) }
  return {
    ...(locks === undefined ? all : withLoneLocks(all, locks)),
    brickLink: peer.liveness,
    lockLink: peer.state,
    cacheLink: peer.cache,
    fdLink: {
      lacks: fd => peer.capabilities.isAshlar && link.fds.get(fd)?.open !== true,
      open: (opener, fd) => openLate(link, fd, opener),
      track: files => void (filesOfSet = files),
    },
    batches: batchLink(link),
    isConnected: () => peer.ready,

    ipc(ctx, args) {
      if (args.op === IPC_UPCALL) registration = args
      return fops.ipc(ctx, args)
    },

    capabilities: () => peer.capabilities,

    start(): void {
      peer.rpc.start()
    },

    stop(): void {
      subscription.stop()
      locks?.stop()
      peer.state.closing({ forGood: true })
      peer.rpc.stop()
    },

    reconfigure(): void {
      peer.reconfigure()
    },

    release(fd): void {
      locks?.release(fd)
      releaseRemote(link, fd)
    },

    dump: () => ({
      connected: Number(peer.ready),
      address: peer.rpc.address,
      ready: peer.ready && !peer.liveness.fenced,
      outstanding: peer.rpc.outstanding,
      fds: link.fds.size,
      pingTimeout: options['ping-timeout'],
    }),
  }
}
