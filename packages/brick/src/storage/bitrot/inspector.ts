/** Inspector: runs the `Inspections` on the brick's disk. */

import { Errno, failure, type FopArgs, gfidText, haltOnAssertion, type Reply } from '@ashlar/core'
import {
  inspectionCall,
  type InspectionName,
  type Inspections,
  type Verification,
} from '@ashlar/formats'
import { gfidFrom, must, pathOf } from '../disk.ts'
import { copyAside } from '../inspection/copy-aside.ts'
import { digestWindow } from '../inspection/digest.ts'
import { linkHandle, viewEntries } from '../inspection/entries.ts'
import { setAside, setOrphanAside } from '../inspection/set-aside.ts'
import { recentPage, scanPage } from '../inspection/summaries.ts'
import { unlinkedGfids } from '../posix/nameless-files.ts'
import type { BitrotParts } from './parts.ts'

const OPEN_INODES_PAGE = 4096

type Handlers = {
  readonly [N in InspectionName]: (
    args: Inspections[N][0],
  ) => Inspections[N][1] | Promise<Inspections[N][1]>
}

export class Inspector {
  readonly #parts: BitrotParts
  readonly #handlers: Handlers
  #stopped = false

  constructor(parts: BitrotParts, enabled: () => boolean) {
    const { brick, signatures, quarantine } = parts
    const stopped = (): boolean => this.#stopped
    const done: (result: unknown) => true = () => true
    /** No changelog records these repairs, so one that a power failure undid would not be repeated. */
    const durably = async <R>(result: R): Promise<R> => {
      must(await brick.syncAll(), 'sync the file system')
      return result
    }
    this.#parts = parts
    this.#handlers = {
      scan: args => scanPage(brick, args, gfid => quarantine.has(gfid)),
      recent: args => recentPage(brick, args),
      entries: ({ directory, names }) => viewEntries(brick, gfidFrom(directory), names),
      digest: ({ gfid, ...window }) => digestWindow(brick, gfidFrom(gfid), window),
      verify: async args => {
        const gfid = gfidFrom(args.gfid)
        const judge = ({ verdict }: Verification): void => {
          if (verdict === 'good') quarantine.acquit(gfid)
        }
        const found = await signatures.verify(gfid, { hashUnsigned: true, stopped, judge })
        return found ?? { verdict: 'unsigned' }
      },
      path: ({ gfid }) => pathOf(brick, gfidFrom(gfid)) ?? null,
      needs: () => ({
        damaged: enabled() ? quarantine.due().map(gfidText) : [],
        uncheckedSince: brick.custody.uncheckedSince ?? null,
      }),
      checked: () => done(brick.custody.checked()),
      release: ({ gfid, repaired }) => {
        quarantine.release(gfidFrom(gfid), repaired)
        return done(signatures.requestSigning(gfidFrom(gfid)))
      },
      unrepaired: ({ gfid, reason, differs }) =>
        done(quarantine.unrepaired(gfidFrom(gfid), reason, differs)),
      linkHandle: place => durably(done(linkHandle(parts, place))),
      nameless: () =>
        unlinkedGfids(brick.root)
          .filter(gfid => parts.hooks.of('protocol/server').isFollowed(gfid))
          .map(gfidText),
      openInodes: ({ after }) => ({
        gfids: Array.from(brick.nameless.inUse(), gfidText)
          .filter(text => text > after)
          .sort()
          .slice(0, OPEN_INODES_PAGE),
        hasOldClients: parts.hooks.of('protocol/server').hasOldClients(),
      }),
      awaitClients: ({ gfids }) =>
        done(gfids.map(gfidFrom).forEach(gfid => brick.nameless.keep(gfid))),
      createNameless: args => durably(done(brick.nameless.create(args))),
      setAside: async args => durably(await setAside(parts, args)),
      setOrphanAside: ({ gfid }) => durably(setOrphanAside(parts, gfidFrom(gfid))),
      copyAside: ({ gfid }) => copyAside(brick, gfidFrom(gfid)),
    }
  }

  stop(): void {
    this.#stopped = true
  }

  async ipc({ xdata }: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    const request = inspectionCall.requestIn(xdata)
    if (request === undefined) return failure(Errno.EINVAL)
    if (!Object.hasOwn(this.#handlers, request.name)) return failure(Errno.EOPNOTSUPP)
    try {
      const handler = this.#handlers[request.name as InspectionName]
      return inspectionCall.reply({ value: await handler(request.args as never) })
    } catch (error) {
      haltOnAssertion(this.#parts.brick.self.env, error)
      return inspectionCall.reply({ error: (error as Error).message })
    }
  }
}
