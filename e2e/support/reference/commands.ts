/** The command reference, from the help that the programs print. */

import { join } from 'node:path'
import { BIN, succeed } from '@ashlar/testkit'
import { code, fenced, page, table } from './markdown.ts'

const PROGRAMS = ['glusterd', 'glusterfs', 'glfsheal', 'glusterfind']

const GLOBAL_FLAGS = [
  ['--mode=script', 'Answer every confirmation with yes.'],
  ['--xml', 'Print [GlusterFS’s XML](monitoring.md).'],
  ['--json', 'Print the objects of the [HTTP API](api.md).'],
  ['--wait', 'Follow the job that the command starts or shows, and exit with its result.'],
  [
    '--accept-data-loss',
    'Replace, reset or remove a brick that is [still needed](replacing.md#a-brick-that-is-still-needed).',
  ],
  [
    '--remote-host=HOST[:PORT]',
    'For `volume info` and `volume list`: query that server’s management port.',
  ],
  ['--timeout=SECONDS', 'How long to wait for glusterd’s reply.'],
  ['--api-socket=PATH', 'The Unix socket of glusterd’s API. `--glusterd-sock` is an alias.'],
] as const

/** Splits the `FORM - DESCRIPTION` lines of a help text. */
function entriesOf(help: string): [form: string, description: string][] {
  return [...help.matchAll(/^ ?(\S.*?) +- (.*)$/gm)].map(([, form = '', text = '']) => [form, text])
}

async function glusterHelp(command: string): Promise<[string, string][]> {
  return entriesOf(await succeed(join(BIN, 'gluster'), command.split(' ')))
}

export async function commandReference(): Promise<string> {
  const classes = await glusterHelp('help')
  const commands = (await Promise.all(classes.map(([form]) => glusterHelp(form))))
    .flat()
    .filter(([form]) => !/^[a-z ]+ help$/.test(form))
  const programs = await Promise.all(
    PROGRAMS.map(async name => {
      const help = await succeed(join(BIN, name), ['--help'])
      return `## ${name}\n\n${fenced(help)}`
    }),
  )
  return page(
    'Commands',
    '## gluster',
    'The grammar, messages and exit statuses are those of GlusterFS 10.3. A keyword may be shortened to an\n' +
      'unambiguous prefix. Without a command, `gluster` reads commands from standard input.',
    table(
      ['Command', 'Description'],
      commands.map(([form, description]) => [code(form), description]),
    ),
    'Flags may appear anywhere on the command line:',
    table(
      ['Flag', 'Description'],
      GLOBAL_FLAGS.map(([flag, description]) => [code(flag), description]),
    ),
    ...programs,
  )
}
