/** Options of volumes and of the pool, their help, and option groups. */

import { optionHelp } from '../../model/options/help.ts'
import { completeKey, rowsOf } from '../../model/options/lookup.ts'
import { noticesFor, supportOf } from '../../model/options/support.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { OptionCommands } from './commands.ts'
import { readGroup } from './groups.ts'

export function optionsFeature(context: CommandContext): Feature {
  const commands = new OptionCommands(context)
  return {
    routes: {
      listVolumeOptions: ({ name }) =>
        commands.options(name).map(option => ({
          ...option,
          translator: rowsOf(option.key)[0]?.xlator,
          effective: supportOf(option.key) === 'works',
        })),
      getVolumeOption: ({ name, key }) => commands.option(name, key),
      setVolumeOptions: async ({ name, body }) => ({
        ...(await commands.set(name, body.options)),
        notices: noticesFor(body.options),
      }),
      allowHosts: ({ name, body }) => commands.allow(name, body.hosts),
      resetVolumeOptions: ({ name, query }) => commands.reset(name, undefined, query.force),
      resetVolumeOption: ({ name, key, query }) => commands.reset(name, key, query.force),
      listPoolOptions: () => commands.poolOptions(),
      getPoolOption: ({ key }) => commands.poolOption(key),
      setPoolOption: async ({ body }) => {
        const warnings = await commands.setPool(body.options)
        return commands.poolOptions().map(option => {
          const settings = body.options.filter(({ key }) => completeKey(key) === option.key)
          if (settings.length === 0) return option
          // The reply is an array, which has no place for warnings.
          const notice = [...noticesFor(settings), ...warnings].join('\n')
          return notice === '' ? option : { ...option, notice }
        })
      },
      resetPoolOptions: ({ query }) => commands.resetPool(query.key),
      listOptionHelp: () => optionHelp(),
      getOptionGroup: ({ name }) => readGroup(context.pool.settings.workDirectory, name),
    },
  }
}
