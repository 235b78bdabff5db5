/** This server: what it reports about itself, and the steps that every command has it run. */

import { hostname } from 'node:os'
import { ManagementError } from '@ashlar/contract'
import { VERSION } from '@ashlar/core'
import { CommandContext } from '../features/shared/command-context.ts'
import type { Feature } from '../features/shared/feature.ts'
import { APPLY, PREPARE, REAL_PATH } from '../features/shared/procedures.ts'
import { checkLocalTls } from '../features/shared/tls.ts'
import { MAX_OP_VERSION } from '../model/changes/options.ts'
import { transportTls, usesTls } from '../model/volgen/tls.ts'
import { handle } from '../pool/transport/procedure.ts'
import { Claims } from '../services/bricks/claims.ts'
import type { HostsParts } from '../features/access/hosts/index.ts'
import { requirePlace } from '../services/bricks/place.ts'
import { findVolfile } from '../store/volfile-id.ts'
import { syncBrick, verifyBrick } from '../system/brick-directory.ts'
import { realPathOf } from '../system/brick-location.ts'
import { Hooks } from '../system/hooks.ts'
import { unsupportedReason } from '../model/support/unsupported.ts'

export interface LocalParts extends HostsParts {
  readonly claims: Claims
  readonly hooks: Hooks
}

export function serverFeature(context: CommandContext, { claims, hooks }: LocalParts): Feature {
  const { pool, supervisor } = context
  const { settings, state } = pool
  return {
    routes: {
      checkLiveness: () => ({ status: 'ok' }),
      getServer: () => ({
        uuid: state.serverId,
        hostname: hostname(),
        version: VERSION,
        opVersion: state.definition.opVersion,
        maxOpVersion: MAX_OP_VERSION,
        workDirectory: settings.workDirectory,
        logDirectory: settings.logDirectory,
        runDirectory: settings.runDirectory,
      }),
      getVolfile: ({ '*': id }) => {
        const spec = findVolfile(state, id, true)
        const unsupported = spec?.brick === false ? unsupportedReason(spec.volume) : undefined
        if (unsupported !== undefined) throw new ManagementError('NOT_AVAILABLE', unsupported)
        if (spec !== undefined) return { id, text: spec.text }
        throw new ManagementError('VOLFILE_NOT_FOUND', `No volfile has the id ${id}`)
      },
    },
    procedures: [
      handle(PREPARE, async ({ position, claim, reset, verify, sync, tls, hook }, caller) => {
        await context.catchUp(position, caller)
        if (tls !== undefined) checkLocalTls(tls, pool.env.network)
        const growing = claim === undefined ? undefined : state.volume(claim.volume)
        if (
          growing !== undefined &&
          usesTls(growing.options) &&
          state.securityOf(growing) === undefined
        )
          checkLocalTls(transportTls(growing.options), pool.env.network)
        if (reset !== undefined)
          await claims.checkReset(context.find(reset.volume), reset.brick, reset.force)
        if (verify !== undefined) {
          const volume = context.find(verify.volume)
          for (const brick of state.localBricks(volume)) {
            verifyBrick({ host: brick.hostname, path: brick.path }, volume, verify.force)
            // With force the other bricks start, and this one fails at its own start.
            if (!verify.force) requirePlace(volume, brick)
          }
        }
        if (sync !== undefined) {
          const volume = context.find(sync.volume)
          for (const brick of state.localBricks(volume)) {
            if (
              sync.bricks.includes(brick.id) &&
              (await context.bricks.state(volume, brick)).online
            )
              await syncBrick({ host: brick.hostname, path: brick.path })
          }
        }
        if (hook !== undefined) await hooks.pre(hook.operation, hook.volume, hook.words)
        if (claim === undefined) return { claimed: [] }
        // An interrupted operation may still hold these directories; the pass releases them.
        await supervisor.run()
        return { claimed: await claims.claim(claim.volume, claim.force, claim.move === true) }
      }),
      handle(APPLY, async (request, caller) => {
        const { volume, hook } = request
        await context.catchUp(request.position, caller)
        await supervisor.run(request.restart === true ? volume : undefined)
        for (const feature of context.features) await feature.applied?.(request)
        // Hook scripts read GlusterFS's files, and so does GlusterFS after a hand-back.
        await state.layoutWritten()
        if (hook !== undefined) hooks.post(hook.operation, hook.volume, hook.words)
        const names =
          request.allFailures === true ? [...state.definition.volumes.keys()] : [volume ?? '']
        return { failures: names.flatMap(name => supervisor.brickFailures(name)) }
      }),
      handle(REAL_PATH, ({ path }) => ({ path: realPathOf(path) })),
    ],
  }
}
