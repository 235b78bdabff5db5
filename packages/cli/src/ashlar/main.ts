/** The `ashlar` command: entry point behind bin/ashlar. */

import { VERSION } from '@ashlar/core'
import { CSI_USAGE } from '../csi/usage.ts'
import { processTerminal } from '../terminal.ts'
import { DEMO_USAGE, runDemo } from './demo/demo.ts'
import { DOCTOR_USAGE, runDoctor } from './doctor/doctor.ts'
import { REMOUNT_USAGE, runRemount } from './remount.ts'
import { REPORT_USAGE, runReport } from './report.ts'

const USAGE = `${DEMO_USAGE}\n\n${DOCTOR_USAGE}\n\n${REPORT_USAGE}\n\n${REMOUNT_USAGE}\n\n${CSI_USAGE}\n\nUsage: ashlar --version`

/** Resolves with the exit status. */
export async function main([command, ...args]: readonly string[]): Promise<number> {
  const terminal = processTerminal()
  if (command === 'help' || [command, ...args].some(arg => arg === '--help' || arg === '-h')) {
    terminal.out(USAGE)
    return 0
  }
  if (command === '--version' || command === '-V') {
    terminal.out(`Ashlar ${VERSION}`)
    return 0
  }
  if (command === 'demo') return runDemo(args, terminal)
  if (command === 'doctor') return runDoctor(args, terminal)
  if (command === 'report') return runReport(args, terminal)
  if (command === 'remount') return runRemount(args, terminal)
  terminal.err(command === undefined ? USAGE : `ashlar: unknown command '${command}'\n\n${USAGE}`)
  return 1
}
