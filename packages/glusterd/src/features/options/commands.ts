/** OptionCommands: `volume set`, `reset` and `get`, for a volume and for the pool. */

import {
  ManagementError,
  type OptionSetting,
  type OptionValueView,
  readingWarning,
  type VolumeView,
} from '@ashlar/contract'
import {
  changedOptions,
  checkPoolOption,
  MAX_OP_VERSION,
  resetOptions,
} from '../../model/changes/options.ts'
import { withOptions } from '../../model/changes/with-options.ts'
import type { Definition } from '../../model/definition/definition.ts'
import { completeKey, isUserKey, rowsOf, suggestion } from '../../model/options/lookup.ts'
import { storedSetting } from '../../model/options/typed.ts'
import { ALLOW, allowedHosts, requiresPrivilegedPort } from '../../model/volume/access.ts'
import { ADDRESS_FAMILY, type Volume } from '../../model/volume/volume.ts'
import { QUORUM_RATIO, QUORUM_TYPE } from '../../pool/server-quorum.ts'
import type { LocalState } from '../../store/local-state.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { HookCall } from '../shared/procedures.ts'
import { changedTls } from '../shared/tls.ts'
import { allOptionViews, optionView, poolOptionViews } from '../shared/view.ts'

const ANY_USER =
  'server.allow-insecure is on: every user of a server, or of a host in auth.allow, can act as root on the volume.'

interface ResetReply {
  message: string
  warnings?: string[]
}

export class OptionCommands {
  readonly #context: CommandContext
  readonly #state: LocalState

  constructor(context: CommandContext) {
    this.#context = context
    this.#state = context.pool.state
  }

  set(name: string, typed: readonly OptionSetting[]): Promise<VolumeView> {
    const settings = typed.map(storedSetting)
    const readings = typed.flatMap(({ value }) => readingWarning(value) ?? [])
    const keys = settings.map(({ key }) => key)
    return this.#set(name, keys, () => settings, readings)
  }

  /** The list is read within the commit, so that concurrent commands keep each other's hosts. */
  allow(name: string, hosts: readonly string[]): Promise<VolumeView> {
    return this.#set(name, [ALLOW], ({ options }) => {
      const listed = allowedHosts(options).split(',')
      const value = [...new Set([...listed, ...hosts])].join(',')
      return [{ key: ALLOW, value }]
    })
  }

  #set(
    name: string,
    keys: readonly string[],
    settingsFor: (volume: Volume) => readonly OptionSetting[],
    notices: readonly string[] = [],
  ): Promise<VolumeView> {
    const context = this.#context
    return context.change(async () => {
      const plan = (volume: Volume): Volume =>
        withOptions(volume, changedOptions(volume, settingsFor(volume)))
      const before = context.find(name)
      const settings = settingsFor(before)
      const { options } = plan(context.find(name))
      const tls = changedTls(context.find(name), options)
      const words = settings.map(({ key, value }) => `${completeKey(key) ?? key}=${value}`)
      const hook: HookCall = { operation: 'set', volume: name, words: ['-o', ...words] }
      await context.checkOptions(name, options)
      await context.prepare({ tls, hook })
      const volume = await context.updateVolume(name, current => {
        const next = plan(current)
        // Another server may have started the volume meanwhile.
        changedTls(current, next.options)
        context.vetoOptions(current, next.options)
        return next
      })
      const { warnings } = await context.apply({ hook })
      const opened = requiresPrivilegedPort(before.options) && !requiresPrivilegedPort(options)
      return context.view(volume, {
        warnings: [...notices, ...(opened ? [ANY_USER] : []), ...warnings],
      })
    }, quorumRule(keys))
  }

  reset(name: string, key: string | undefined, force: boolean): Promise<ResetReply> {
    const context = this.#context
    const access = context.newVolumeAccess()
    return context.change(
      async () => {
        const { message, options: planned } = resetOptions(context.find(name), key, force, access)
        const tls = changedTls(context.find(name), planned)
        const words = ['--version=1', '--volume-op=reset']
        const hook: HookCall = { operation: 'reset', volume: name, words }
        await context.checkOptions(name, planned)
        await context.prepare({ tls, hook })
        await context.updateVolume(name, volume => {
          const { options } = resetOptions(volume, key, force, access)
          changedTls(volume, options)
          context.vetoOptions(volume, options)
          // The default of this option is the server's own setting.
          if (options.get(ADDRESS_FAMILY) !== volume.options.get(ADDRESS_FAMILY)) {
            options.set(ADDRESS_FAMILY, context.pool.settings.addressFamily)
          }
          return withOptions(volume, options)
        })
        const { warnings } = await context.apply({ hook })
        return resetReply(message, warnings)
      },
      quorumRule([key]),
    )
  }

  /** Sets one option of the pool; GlusterFS takes only the first. Returns the warnings. */
  setPool(settings: readonly OptionSetting[]): Promise<readonly string[]> {
    const [setting] = settings.map(storedSetting)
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

  async resetPool(key: string | undefined): Promise<ResetReply> {
    const warnings = await this.#changePool(key, definition => {
      const options = new Map(definition.options)
      if (key === undefined || key === 'all') options.clear()
      else if (!options.delete(completeKey(key) ?? key) && completeKey(key) === undefined) {
        throw unknownOption(`Option ${key} does not exist`, key)
      }
      return withPoolOptions(definition, options)
    })
    return resetReply('reset volume successful', warnings)
  }

  option(name: string, word: string): OptionValueView {
    const volume = this.#context.find(name)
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
    const volume = this.#context.find(name)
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

  #changePool(
    key: string | undefined,
    plan: (definition: Definition) => Definition,
  ): Promise<readonly string[]> {
    const context = this.#context
    return context.change(
      async () => {
        await context.pool.store.update(plan)
        return (await context.apply()).warnings
      },
      quorumRule([key]),
    )
  }
}

function resetReply(message: string, warnings: readonly string[]): ResetReply {
  return warnings.length === 0 ? { message } : { message, warnings: [...warnings] }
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
