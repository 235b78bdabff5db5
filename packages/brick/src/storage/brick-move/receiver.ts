/**
 * Receiver: runs the source's commands on the destination's disk. No client uses the destination
 * meanwhile, so the commands block. They bypass the translators, whose state is therefore stale:
 * glusterd restarts the brick before clients learn of it.
 */

import { Errno, failure, type FopArgs, haltOnAssertion, type Reply } from '@ashlar/core'
import type { CommandResult } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import * as z from 'zod/mini'
import { BAD_FILE_KEY } from '../bitrot/format.ts'
import { listDamaged } from '../bitrot/marks.ts'
import { checkName } from '../disk.ts'
import { type Begun, checkpointSchema, type Handlers, SessionError } from '../mirror/commands.ts'
import { Destination } from '../mirror/destination.ts'
import type { Brick } from '../posix/brick.ts'
import { unlinkedGfids } from '../posix/nameless-files.ts'
import { replaceClientFiles } from '../posix/client-files.ts'
import { inheritBehind, inheritLostTimes, writeDurably } from '../posix/custody.ts'
import { StateFile } from '../state-file.ts'
import { DATA_KEY, INCOMING_MARKER, moveCall } from './protocol.ts'

/** File times come from a coarser clock than the source's `now`. */
const CLOCK_MARGIN_S = 2

const markerSchema = z.partial(
  z.object({ boot: z.string(), since: z.number(), checkpoint: checkpointSchema }),
)
type Marker = z.infer<typeof markerSchema>
const markerFile = new StateFile(INCOMING_MARKER, markerSchema)

export class Receiver {
  readonly secret: string
  readonly #brick: Brick
  readonly #destination: Destination
  readonly #handlers: Handlers
  #session: string | undefined
  #marker: Marker = {}

  constructor(brick: Brick, secret: string) {
    this.#brick = brick
    this.secret = secret
    this.#destination = new Destination(brick, brick.self.env.random, () => {
      if (brick.reserveReached) throw new Error('its file system is full up to storage.reserve')
    })
    this.#handlers = { ...this.#destination.handlers, ...this.#sessionHandlers }
  }

  async ipc({ xdata }: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    const command = moveCall.requestIn(xdata)
    if (command?.secret !== this.secret) return failure(Errno.EPERM)
    if (!Object.hasOwn(this.#handlers, command.name)) return failure(Errno.EINVAL)
    let result: CommandResult
    try {
      if (command.name === 'begin') this.#session = command.session
      if (command.session !== this.#session) throw new SessionError('it has restarted')
      const handler = this.#handlers[command.name as keyof Handlers]
      result = { value: await handler(command.args as never, xdata?.getBytes(DATA_KEY)) }
    } catch (error) {
      haltOnAssertion(this.#brick.self.env, error)
      result = { error: (error as Error).message, transient: error instanceof SessionError }
    }
    return moveCall.reply(result)
  }

  readonly #sessionHandlers: Pick<Handlers, 'begin' | 'checkpoint' | 'seal' | 'sync' | 'update'> = {
    update: (update, data) => {
      if (update.attributes?.xattrs.some(([name]) => name === BAD_FILE_KEY) === true)
        listDamaged(this.#brick, checkName(update.gfid), this.#brick.self.env.random)
      return this.#destination.handlers.update(update, data)
    },
    sync: () => this.#sync(),
    begin: ({ now }) => this.#begin(now),
    checkpoint: async (checkpoint): Promise<true> => {
      const session = this.#session
      await this.#sync()
      if (session !== this.#session) throw new SessionError('another session has begun')
      this.#saveMarker({ ...this.#marker, checkpoint })
      return true
    },
    seal: ({ clients = [], timesLostAt = 0, behind = false }) => {
      this.#session = undefined
      this.#destination.namespace.close()
      sys.rmSync(`${this.#brick.root}/${INCOMING_MARKER}`, { force: true })
      const { root, custody } = this.#brick
      inheritLostTimes(root, timesLostAt)
      custody.timesLostAt = Math.max(custody.timesLostAt, timesLostAt)
      if (behind) inheritBehind(root)
      replaceClientFiles(root, clients)
      return this.#sync()
    },
  }

  /** After a failed writeback any file may lack data, so the next session must compare them all. */
  async #sync(): Promise<true> {
    try {
      return await this.#destination.sync()
    } catch (error) {
      this.#session = undefined
      this.#marker = {}
      // An empty marker counts as torn, and needs no block of the failing disk.
      writeDurably(`${this.#brick.root}/${INCOMING_MARKER}`, '')
      throw error
    }
  }

  /** After a lost cache a file may have the right size and mtime but not its data: no stamp is trusted. */
  #begin(now: number): Begun {
    const boot = sys.bootId() + this.#brick.custody.lastLoss
    // There is none if an earlier session was sealed.
    const marker = markerFile.readIfUsable(this.#brick.root, this.#brick.self.env.log)
    let since = marker?.boot === boot ? (marker.since ?? 0) : 0
    if (marker !== undefined && marker.boot === undefined) since = now - CLOCK_MARGIN_S
    const checkpoint = marker?.checkpoint
    this.#saveMarker({ boot, since, checkpoint })
    this.#destination.namespace.open()
    this.#brick.handles.dropAllDirectories()
    const { root, handles, xattrs } = this.#brick
    this.#brick.nameless.forget()
    for (const path of unlinkedGfids(root).map(gfid => handles.unlinkedPath(gfid))) {
      xattrs.forget(path)
      sys.rmSync(path)
    }
    return { since, checkpoint, takesUnlinked: true }
  }

  #saveMarker(marker: Marker): void {
    this.#marker = marker
    markerFile.write(this.#brick.root, marker, true)
  }
}
