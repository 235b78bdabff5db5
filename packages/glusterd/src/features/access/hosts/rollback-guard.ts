/**
 * RollbackGuard: recognizes a definition that is older than the access rules which this server has
 * already enforced, as after a restore of /var/lib/glusterd. The evidence is on the bricks, which
 * such a restore leaves alone. The server then serves nothing until it has caught up with a peer.
 */

import { createHash } from 'node:crypto'
import { open, readFile, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { accessRulesFile, type AccessRulesRecord } from '@ashlar/brick'
import { CLIENT_ACCESS } from '../../../model/definition/client-access.ts'
import { TOMBSTONES } from '../../../model/definition/tombstones.ts'
import { ACCESS_KEYS } from '../../../model/volume/access.ts'
import type { Volume } from '../../../model/volume/volume.ts'
import type { PoolContext } from '../../../pool/context.ts'
import { withTimeLimit } from '../../../system/time-limit.ts'
import { SHARES } from '../../shares/records.ts'

/** A hung disk must not stop the other bricks. The check of that disk goes on in the background. */
const DISK_MS_MAX = 3000

/** The options that can withdraw access. */
const RULE_KEYS = [
  ...ACCESS_KEYS,
  'auth.reject',
  'auth.ssl-allow',
  'server.ssl',
  'server.root-squash',
  'server.all-squash',
]

type GuardedPool = Pick<PoolContext, 'env' | 'state' | 'revocations'>

export class RollbackGuard {
  /** Called when an objection has ended. */
  onRelease = (): void => {}
  readonly #pool: GuardedPool
  /** By the path of a brick: the rules and the volume's version with which its record agrees. */
  readonly #checked = new Map<string, string>()
  /** The paths of the bricks whose disks have not replied yet. */
  readonly #busy = new Set<string>()
  readonly #ahead = new Set<string>()

  constructor(pool: GuardedPool) {
    this.#pool = pool
  }

  /** The records that are newer than the definition. */
  get newerRecords(): string[] {
    return [...this.#ahead].map(path => accessRulesFile.path(path))
  }

  /** Why this server must not serve; undefined if it may. */
  get objection(): string | undefined {
    return this.#ahead.size === 0
      ? undefined
      : 'its access rules are older than those that its bricks have recorded, as after a restore from a backup. It serves again when it has reached a peer with the newer rules'
  }

  /** Compares each local brick's record with the definition, and renews older ones. Never rejects. */
  async check(): Promise<void> {
    const { state, env } = this.#pool
    const wasHeld = this.#ahead.size > 0
    const shared = this.#sharedRules()
    const bricks = new Map(
      state.volumes().flatMap(volume => {
        // `reset-brick` recognizes an offline brick by the ctime of `.glusterfs`.
        const own = state.localBricks(volume).filter(({ offline }) => offline !== true)
        const current = own.length === 0 ? undefined : this.#recordOf(volume, shared)
        return own.flatMap(({ path }) => (current === undefined ? [] : [[path, current] as const]))
      }),
    )
    for (const table of [this.#ahead, this.#checked])
      for (const path of table.keys()) if (!bricks.has(path)) table.delete(path)
    const checks = [...bricks]
      .filter(([path, current]) => this.#checked.get(path) !== keyOf(current))
      .filter(([path]) => !this.#busy.has(path))
      .map(([path, current]) => this.#checkBrick(path, current))
    if (checks.length > 0) await withTimeLimit(env.clock, DISK_MS_MAX, Promise.all(checks), [])
    if (wasHeld && this.#ahead.size === 0) this.onRelease()
  }

  async #checkBrick(path: string, current: AccessRulesRecord): Promise<void> {
    this.#busy.add(path)
    try {
      const stored = await readRecord(path)
      const own = stored?.volume === current.volume ? stored : undefined
      const differs = own?.digest !== current.digest
      if (own !== undefined && differs && isNewer(own, current)) return void this.#ahead.add(path)
      this.#ahead.delete(path)
      if (differs) await writeRecord(path, current)
      this.#checked.set(path, keyOf(current))
    } catch (error) {
      // A missing or full disk has a problem of its own in health. The next check tries again.
      const reason = (error as Error).message
      this.#pool.env.log.debug('cannot record the access rules', { path, reason })
    } finally {
      this.#busy.delete(path)
    }
  }

  /** Tokens, credentials and invitations are withdrawn for the whole pool. */
  #sharedRules(): string {
    return hashOf([TOMBSTONES.read(this.#pool.state.definition), this.#uncommitted().toSorted()])
  }

  /** A revocation stays pending for a moment after its commit, and then ends without a new generation. */
  #uncommitted(): string[] {
    const { state, revocations } = this.#pool
    const committed = TOMBSTONES.read(state.definition)
    return revocations.pending.filter(id => !committed.includes(id))
  }

  #recordOf(volume: Volume, shared: string): AccessRulesRecord {
    const { definition, position } = this.#pool.state
    const digest = hashOf([
      shared,
      RULE_KEYS.map(key => volume.options.get(key)),
      CLIENT_ACCESS.read(definition).secured.filter(each => each.volume === volume.id),
      SHARES.read(definition).filter(({ volumeId }) => volumeId === volume.id),
    ])
    return {
      volume: volume.id,
      digest,
      volumeVersion: volume.version,
      epoch: position.epoch,
      epochId: position.epochId,
      generation: position.generation,
      uncommitted: this.#uncommitted().length,
    }
  }
}

/**
 * `pool recover` founds a later epoch, and so declares its definition to be the valid one. Only the
 * volume's version survives a hand-back to GlusterFS, and the restart of a single server without sections.
 */
export function isNewer(stored: AccessRulesRecord, current: AccessRulesRecord): boolean {
  if (stored.epoch < current.epoch) return false
  if (stored.volumeVersion !== current.volumeVersion)
    return stored.volumeVersion > current.volumeVersion
  if (stored.epochId !== current.epochId) return current.epoch > 0 && stored.epoch > current.epoch
  if (stored.generation !== current.generation) return stored.generation > current.generation
  return stored.uncommitted > current.uncommitted
}

function keyOf({ volume, digest, volumeVersion }: AccessRulesRecord): string {
  return `${volume} ${digest} ${volumeVersion}`
}

function hashOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64url')
}

/** A damaged record is replaced like a missing one. */
async function readRecord(root: string): Promise<AccessRulesRecord | undefined> {
  const text = await readFile(accessRulesFile.path(root), 'utf8').catch(
    (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? '' : Promise.reject(error)),
  )
  try {
    return accessRulesFile.parse(text)
  } catch {
    return undefined
  }
}

async function writeRecord(root: string, record: AccessRulesRecord): Promise<void> {
  const path = accessRulesFile.path(root)
  {
    await using file = await open(`${path}.tmp`, 'w', 0o600)
    await file.writeFile(accessRulesFile.print(record))
    await file.sync()
  }
  await rename(`${path}.tmp`, path)
  await using directory = await open(dirname(path))
  await directory.sync()
}
