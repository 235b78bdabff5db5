/** The command line of `glusterfind`, which is GlusterFS's. */

import { parseArgs } from 'node:util'
import { readDate } from '@ashlar/contract/values'

export const USAGE = `Usage: glusterfind create SESSION VOLUME [--force] [--reset-session-time]
       glusterfind pre SESSION VOLUME FILE [--full] [--regenerate-outfile] [OPTIONS]
       glusterfind post SESSION VOLUME
       glusterfind delete SESSION VOLUME
       glusterfind query VOLUME FILE {--full | --since-time SECONDS [--end-time SECONDS]} [OPTIONS]
       glusterfind list [--session SESSION] [--volume VOLUME] [--json]

      --output-prefix=PATH       put this directory before each path
      --field-separator=TEXT     between the fields of a line [a space]
      --no-encode                leave spaces, line breaks and % in paths as they are
      --tag-for-full-find=TAG    the first field with --full [NEW]
  -N, --only-namespace-changes   write no MODIFY lines
      --disable-partial          fail if any brick is down, even if its set has quorum
      --debug                    log everything to /var/log/glusterfs/glusterfind.log
`

const FLAGS = {
  force: { type: 'boolean' },
  'reset-session-time': { type: 'boolean' },
  full: { type: 'boolean' },
  'regenerate-outfile': { type: 'boolean' },
  'since-time': { type: 'string' },
  'end-time': { type: 'string' },
  session: { type: 'string' },
  volume: { type: 'string' },
  json: { type: 'boolean' },
  'output-prefix': { type: 'string' },
  'field-separator': { type: 'string' },
  'no-encode': { type: 'boolean' },
  'tag-for-full-find': { type: 'string' },
  'only-namespace-changes': { type: 'boolean', short: 'N' },
  'disable-partial': { type: 'boolean' },
  debug: { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
} as const

const OF_OUTPUT = [
  'full',
  'output-prefix',
  'field-separator',
  'no-encode',
  'tag-for-full-find',
  'only-namespace-changes',
  'disable-partial',
]
/** The words and the flags of each command. */
const VERBS = {
  create: [
    ['session', 'volume'],
    ['force', 'reset-session-time'],
  ],
  pre: [
    ['session', 'volume', 'file'],
    [...OF_OUTPUT, 'regenerate-outfile'],
  ],
  post: [['session', 'volume'], []],
  delete: [['session', 'volume'], []],
  query: [
    ['volume', 'file'],
    [...OF_OUTPUT, 'since-time', 'end-time'],
  ],
  list: [[], ['session', 'volume', 'json']],
} as const satisfies Record<string, readonly [readonly string[], readonly string[]]>

export type FindFlags = ReturnType<typeof parseArgs<{ options: typeof FLAGS }>>['values']

export interface FindArguments {
  readonly verb: keyof typeof VERBS | 'help'
  /** Empty where the command has none. */
  readonly session: string
  readonly volume: string
  readonly file: string
  readonly flags: FindFlags
}

/** Throws an Error that names the mistake. */
export function parseFindArguments(args: readonly string[]): FindArguments {
  const { values: flags, positionals } = parseArgs({
    args: [...args],
    options: FLAGS,
    allowPositionals: true,
  })
  const [verb = '', ...words] = positionals
  const none = { session: flags.session ?? '', volume: flags.volume ?? '', file: '', flags }
  if (flags.help === true) return { ...none, verb: 'help' }
  if (!Object.hasOwn(VERBS, verb))
    throw new Error(verb === '' ? 'name a command' : `'${verb}' is not a command`)
  const [names, allowed]: readonly (readonly string[])[] = VERBS[verb as keyof typeof VERBS]
  if (words.length !== names?.length) throw new Error(`wrong number of words after '${verb}'`)
  const stray = Object.keys(flags).find(flag => flag !== 'debug' && !allowed?.includes(flag))
  if (stray !== undefined) throw new Error(`'${verb}' has no option --${stray}`)
  for (const flag of ['since-time', 'end-time'] as const)
    if (flags[flag] !== undefined) flags[flag] = String(readDate(flags[flag]))
  const timed = flags['since-time'] !== undefined
  if (
    verb === 'query' &&
    (timed === (flags.full === true) || (!timed && flags['end-time'] !== undefined))
  )
    throw new Error('give either --full or --since-time')
  if (Number(flags['end-time'] ?? Infinity) < Number(flags['since-time'] ?? 0))
    throw new Error('--end-time is before --since-time')
  return {
    ...none,
    ...Object.fromEntries(names.map((name, n) => [name, words[n]])),
    verb: verb as keyof typeof VERBS,
  }
}
