/** testing/journal: the real journal over a simulated disk, with the commands of features/changelog. */

import {
  type AnyXlatorDefinition,
  type Ctx,
  defineXlator,
  MODIFYING_FOPS,
  NULL_GFID,
  type PlainFop,
  type Xlator,
} from '@ashlar/core'
import { type BrickView, itemsIn, Journal, type JournalStore, serveJournal } from '@ashlar/brick'
import { journalCall } from '@ashlar/formats'
import type { Disk } from '../disk.ts'

type AnyFop = (ctx: Ctx, args: never) => Promise<unknown>

/** Its contents outlive a process, as the page cache does. */
export class MemoryJournalStore implements JournalStore {
  #state: string | undefined
  #bytes = Buffer.alloc(0)
  readonly segments: JournalStore['segments'] = {
    start: 0,
    end: 0,
    unwritten: 0,
    load: () => void (this.segments.end = this.#bytes.length),
    append: record => {
      this.#bytes = Buffer.concat([this.#bytes, record])
      this.segments.end = this.#bytes.length
    },
    read: (position, length) => this.#bytes.subarray(position, position + length),
    dropBefore: () => {},
    clear: () => {},
    sync: () => true,
    close: () => {},
  }

  create(): void {}

  destroy(): void {}

  readState(): string | undefined {
    return this.#state
  }

  writeState(text: string): boolean {
    this.#state = text
    return true
  }

  forgetState(): void {
    this.#state = undefined
  }
}

/** `bytes`: the backlog at which the journal overflows. */
export function simulatedJournal(
  disk: Disk,
  store: JournalStore,
  bytes: number,
): AnyXlatorDefinition {
  const view: BrickView = {
    sizeOf({ gfid }) {
      return [...disk.store.files()].find(file => file.gfid === gfid)?.pages.size ?? 0
    },
    entryOf(loc) {
      if ('ok' in disk.store.parent(loc)) return []
      const file = disk.store.named(loc)
      return [
        {
          kind: 'entry',
          gfid: loc.pargfid,
          name: loc.name,
          previous: 'ok' in file ? NULL_GFID : file.gfid,
        },
      ]
    },
  }
  return defineXlator({
    type: 'testing/journal',
    options: {},
    create(self): Xlator {
      const custody = { id: 'custody', lastStop: 'crash', claim: () => 'custody' } as const
      const journal = new Journal(self.env, store, custody, {
        bytes,
        memoryBytes: bytes,
        segmentBytes: bytes,
      })
      const recorded =
        (fop: PlainFop): AnyFop =>
        async (ctx, args) => {
          const items = itemsIn(view, fop, args)
          const batch = journal.active ? journal.begin(items, ctx.priority) : undefined
          const reply = await (self.child[fop] as AnyFop)(ctx, args)
          if (batch !== undefined) journal.finish(batch)
          else if (journal.active) journal.add(items, ctx.priority)
          return reply
        }
      const fops = [...MODIFYING_FOPS, 'open'] as PlainFop[]
      return {
        ...Object.fromEntries(fops.map(fop => [fop, recorded(fop)])),
        ipc: async (ctx, args) =>
          args.op === journalCall.op ? serveJournal(journal, args) : self.child.ipc(ctx, args),
      }
    },
  })
}
