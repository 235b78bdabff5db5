// Generates the man pages from the programs' `--help` and from the grammar of `gluster`.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { GRAMMAR } from '../packages/cli/dist/table.js'

const MANUAL = '/usr/share/doc/ashlar/manual'

/** For each program: its one-line summary, and its page of the manual. */
const PROGRAMS = {
  ashlar: ['run a demo volume, or check a machine and its pool', 'installing'],
  gf_attach: ['stop a brick through its control socket', 'troubleshooting'],
  glfsheal: ['list the files that need healing, and resolve split-brains', 'healing'],
  gluster: ['manage the volumes and servers of a pool', 'commands'],
  glusterd: ['management daemon', 'installing'],
  glusterfind: ['list what has changed in a volume since the last backup', 'backups'],
  glusterfs: ['FUSE client and self-heal daemon', 'mounting'],
  glusterfsd: ['brick process, started by glusterd', 'concepts'],
  'mount.glusterfs': ['mount a volume', 'mounting'],
  'umount.fuse.glusterfs': ['sync and unmount a volume', 'mounting'],
}

function roff(text) {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll('…', '...')
    .replace(/^[.']/gm, '\\&$&')
}

function glusterUsage() {
  const commands = GRAMMAR.filter(row => row.run !== undefined).map(
    row => `.TP\n\\fB${roff(row.pattern)}\\fR\n${roff(row.help)}`,
  )
  return `.SH SYNOPSIS
${roff('gluster [--mode=script] [--xml | --json] [--timeout=SECONDS] [COMMAND]')}
.PP
Without a command, gluster reads commands from standard input.
.SH COMMANDS
.ad l
.nh
${commands.join('\n')}`
}

function helpText(program) {
  // gf_attach has no `--help`; it prints its usage as an error.
  const { stdout, stderr } = spawnSync(program, ['--help'], { encoding: 'utf8' })
  const help = stdout || stderr
  if (!help?.startsWith('Usage:')) throw new Error(`${program} --help printed no usage: ${help}`)
  return `.SH USAGE\n.nf\n${roff(help.trimEnd())}\n.fi`
}

/** Returns pairs of a program's name and its page. */
export function manPages(checkout, { bin, version }) {
  return Object.entries(bin).map(([name, path]) => {
    if (!(name in PROGRAMS)) throw new Error(`${name} has no entry in packaging/man-pages.mjs`)
    const [summary, topic] = PROGRAMS[name]
    const others = Object.keys(bin).filter(other => other !== name)
    const page = `.TH ${name.toUpperCase()} 8 "" "Ashlar ${version}" "System Administration"
.SH NAME
${name} \\- ${roff(summary)}
${name === 'gluster' ? glusterUsage() : helpText(join(checkout, path))}
.SH SEE ALSO
${MANUAL}/${topic}.md
.PP
${others.map(other => `\\fB${other}\\fR(8)`).join(', ')}
`
    return [name, page]
  })
}
