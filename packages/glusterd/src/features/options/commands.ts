/**
 * Manager: the management commands behind the HTTP API. Options are handled here; the other groups
 * of commands have their own files.
 */

import {
  type CreateVolumeRequest,
  ManagementError,
  type OptionHelp,
  type OptionSetting,
  type OptionValueView,
  type VolumeProcesses,
  type VolumeView,
} from '@ashlar/contract'
import { BrickChanges } from '../bricks/changes.ts'
import { CommandContext, type CommandDeps } from '../shared/command-context.ts'
import { readGroup } from './groups.ts'
import { HealCommands } from '../heal/commands.ts'
import { volumeJob } from '../shared/job-view.ts'
import {
  changedOptions,
  checkPoolOption,
  MAX_OP_VERSION,
  resetOptions,
} from '../../model/changes/options.ts'
import { optionHelp } from '../../model/options/help.ts'
import { completeKey, isUserKey, rowsOf, suggestion } from '../../model/options/lookup.ts'
import { PeerCommands } from '../peers/commands.ts'
import { QUORUM_RATIO, QUORUM_TYPE } from '../../pool/server-quorum.ts'
import type { HookCall } from '../../pool/transport/procedures.ts'
import { findVolfile } from '../../store/volfile-id.ts'
import type { Definition } from '../../model/definition/definition.ts'
import type { LocalState } from '../../store/local-state.ts'
import {
  ADDRESS_FAMILY,
  createVolume,
  deleteVolume,
  startVolume,
  stopVolume,
} from '../volumes/lifecycle.ts'
import { type StatusQuery, volumeProcesses } from '../shared/status.ts'
import { allOptionViews, optionView, poolOptionViews } from '../shared/view.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { withOptions } from '../../model/changes/with-options.ts'

/** Types whose client translators this release has; others can be defined but not started. */
export const SERVED_KINDS: ReadonlySet<Volume['kind']> = new Set([
  'distribute',
  'disperse',
  'replicate',
  'stripe',
  'stripe-replicate',
])

export class Manager {
  readonly heal: HealCommands
  readonly bricks: BrickChanges
  readonly peers: PeerCommands
  readonly context: CommandContext
  readonly #state: LocalState

  constructor(deps: CommandDeps) {
    this.context = new CommandContext(deps)
    this.#state = deps.pool.state
    this.heal = new HealCommands(this.context)
    this.bricks = new BrickChanges(this.context)
    this.peers = new PeerCommands(this.context)
  }

  volumes(): VolumeView[] {
    return this.#state.volumes().map(volume => this.context.view(volume))
  }

  volume(name: string): VolumeView {
    return this.context.view(this.context.find(name))
  }

  create(request: CreateVolumeRequest): Promise<VolumeView> {
    return createVolume(this.context, request)
  }

  delete(name: string): Promise<VolumeView> {
    return deleteVolume(this.context, name)
  }

  start(name: string, force: boolean): Promise<VolumeView> {
    return startVolume(this.context, name, force)
  }

  stop(name: string): Promise<VolumeView> {
    return stopVolume(this.context, name)
  }

  set(name: string, settings: readonly OptionSetting[]): Promise<VolumeView> {
    const context = this.context
    const keys = settings.map(({ key }) => key)
    return context.change(async () => {
      const plan = (volume: Volume): Volume => withOptions(volume, changedOptions(volume, settings))
      plan(context.find(name))
      const words = settings.map(({ key, value }) => `${completeKey(key) ?? key}=${value}`)
      const hook: HookCall = { operation: 'set', volume: name, words: ['-o', ...words] }
      await context.prepare({ hook })
      const volume = await context.updateVolume(name, plan)
      return context.view(volume, await context.apply({ hook }))
    }, quorumRule(keys))
  }

  reset(name: string, key: string | undefined, force: boolean): Promise<string> {
    const context = this.context
    return context.change(
      async () => {
        const { message } = resetOptions(context.find(name), key, force)
        const words = ['--version=1', '--volume-op=reset']
        const hook: HookCall = { operation: 'reset', volume: name, words }
        await context.prepare({ hook })
        await context.updateVolume(name, volume => {
          const { options } = resetOptions(volume, key, force)
          // The default of this option is the server's own setting.
          if (options.get(ADDRESS_FAMILY) !== volume.options.get(ADDRESS_FAMILY)) {
            options.set(ADDRESS_FAMILY, context.pool.settings.addressFamily)
          }
          return withOptions(volume, options)
        })
        await context.apply({ hook })
        return message
      },
      quorumRule([key]),
    )
  }

  /** Sets one option of the pool; GlusterFS takes only the first. */
  setPool(settings: readonly OptionSetting[]): Promise<void> {
    const [setting] = settings
    return this.#changePool(setting?.key, definition => {
      if (setting === undefined) {
        throw new ManagementError('REQUEST_INVALID', 'Options not specified')
      }
      const { options, opVersion } = definition
      const key = checkPoolOption(setting, options, opVersion)
      if (key === 'cluster.op-version') return { ...definition, opVersion: Number(setting.value) }
      return withPoolOptions(definition, new Map(options).set(key, setting.value))
    })
  }

  async resetPool(key: string | undefined): Promise<string> {
    await this.#changePool(key, definition => {
      const options = new Map(definition.options)
      if (key === undefined || key === 'all') options.clear()
      else if (!options.delete(completeKey(key) ?? key) && completeKey(key) === undefined) {
        throw unknownOption(`Option ${key} does not exist`, key)
      }
      return withPoolOptions(definition, options)
    })
    return 'reset volume successful'
  }

  option(name: string, word: string): OptionValueView {
    const volume = this.context.find(name)
    const set = volume.options.get(word)
    if (isUserKey(word) && set !== undefined) return { key: word, value: set, isDefault: false }
    const key = completeKey(word)
    const row = key === undefined ? undefined : rowsOf(key)[0]
    if (key === undefined || row === undefined) {
      throw new ManagementError('OPTION_UNKNOWN', suggestion(word))
    }
    if (row.global === true) {
      return this.poolOptions().find(each => each.key === key) ?? optionView(row, new Map())
    }
    // Until it is set, this is the transport that the volume was created with.
    if (key === 'config.transport' && !volume.options.has(key))
      return { key, value: volume.transport, isDefault: false }
    return optionView(row, volume.options, volume)
  }

  options(name: string): OptionValueView[] {
    const volume = this.context.find(name)
    const options = new Map([...this.#state.definition.options, ...volume.options])
    return allOptionViews(options, volume)
  }

  poolOptions(): OptionValueView[] {
    const { options, opVersion } = this.#state.definition
    return poolOptionViews(options, {
      current: opVersion,
      maximum: MAX_OP_VERSION,
    })
  }

  poolOption(word: string): OptionValueView {
    const key = completeKey(word)
    const found = this.poolOptions().find(each => each.key === key)
    if (found !== undefined) return found
    if (key !== undefined) {
      throw new ManagementError('OPTION_REFUSED', 'Not a valid option for all volumes')
    }
    throw new ManagementError('OPTION_UNKNOWN', suggestion(word))
  }

  help(): OptionHelp[] {
    return optionHelp()
  }

  group(name: string): OptionSetting[] {
    return readGroup(this.context.pool.settings.workDirectory, name)
  }

  async status(name: string, query: StatusQuery): Promise<VolumeProcesses> {
    const volume = this.context.find(name)
    if (volume.status !== 'started') {
      throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${name} is not started`)
    }
    const plain = [query.brick, query.daemon, query.detail].every(each => each === undefined)
    const [processes, job] = await Promise.all([
      volumeProcesses(this.context, volume, query),
      plain ? volumeJob(this.context, volume) : undefined,
    ])
    return job === undefined ? processes : { ...processes, job }
  }

  /** The volfile that a process on this server would get. */
  volfile(id: string): string {
    const spec = findVolfile(this.#state, id, true)
    if (spec === undefined) {
      throw new ManagementError('VOLFILE_NOT_FOUND', `No volfile has the id ${id}`)
    }
    return spec.text
  }

  #changePool(
    key: string | undefined,
    plan: (definition: Definition) => Definition,
  ): Promise<void> {
    const context = this.context
    return context.change(
      async () => {
        await context.pool.store.update(plan)
        await context.apply()
      },
      quorumRule([key]),
    )
  }
}

/** The options of server quorum can be changed without it: that is the way out. */
function quorumRule(keys: readonly (string | undefined)[]): { serverQuorum: boolean } {
  const full = keys.map(key => completeKey(key ?? ''))
  return { serverQuorum: !full.every(key => key === QUORUM_TYPE || key === QUORUM_RATIO) }
}

function withPoolOptions(definition: Definition, options: ReadonlyMap<string, string>): Definition {
  return { ...definition, options, optionsVersion: definition.optionsVersion + 1 }
}

function unknownOption(message: string, word: string): ManagementError {
  return new ManagementError('OPTION_UNKNOWN', `${message}\n${suggestion(word)}`)
}
