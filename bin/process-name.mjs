// Replaces `node` by the program's name where pidof, pgrep and ps read it.
//
// `process.title` is not used: it joins the arguments into one string, and glusterd recognizes its
// daemons by single arguments in /proc/PID/cmdline.
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs'

/** The field of /proc/PID/stat with the address of the argument vector; see proc(5). */
const ARG_START_FIELD = 48
/** The first field after the command name, which may contain spaces. */
const STATE_FIELD = 3

/** The programs to which logrotate sends SIGHUP by name. */
const DAEMONS = new Set(['glusterd', 'glusterfs', 'glusterfsd'])

/** Sets the command name (pgrep -x, ps -C) and argv[0] (pidof). */
export function setProcessName(name) {
  // Operators send SIGUSR1 by name for statedumps. Without a listener Node opens its debugger port
  // on that signal, through which any local user could run code as root.
  process.on('SIGUSR1', () => {})
  if (DAEMONS.has(name)) process.on('SIGHUP', () => {})
  try {
    writeFileSync('/proc/self/comm', name)
    dropInterpreterArguments()
  } catch {
    // /proc is missing or read-only. The program works under the name `node` too.
  }
}

/** Rewrites `node FLAGS SCRIPT ARGUMENTS` in place as `SCRIPT ARGUMENTS`, padded with NULs. */
function dropInterpreterArguments() {
  const original = readFileSync('/proc/self/cmdline', 'latin1')
  const all = original.split('\0').slice(0, -1)
  const count = process.argv.length - 1
  if (all.length <= count) return // `node --title` has overwritten the arguments
  const rewritten = Buffer.alloc(original.length)
  rewritten.write(all.slice(-count).join('\0'), 'latin1')

  const stat = readFileSync('/proc/self/stat', 'latin1')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const address = Number(fields[ARG_START_FIELD - STATE_FIELD])
  if (!(address > 0)) return
  // Node works on its own copy of the arguments.
  const memory = openSync('/proc/self/mem', 'r+')
  try {
    writeSync(memory, rewritten, 0, rewritten.length, address)
  } finally {
    closeSync(memory)
  }
}
