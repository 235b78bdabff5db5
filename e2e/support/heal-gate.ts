/** HealGate: a program for ASHLAR_HEAL_PROGRAM that can hold back the answer of a check for a needed brick. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { until, WAIT_MS } from '@ashlar/testkit'

/** Runs glfsheal. If the file `hold` exists, it withholds the answer of a check while `held` exists. */
const HEAL_PROGRAM = `#!/bin/sh
'${import.meta.dirname}/../../bin/glfsheal' "$@" || exit
cd "$(dirname "$0")" || exit
if [ "$2" = sole-sources ] && [ -e hold ]; then mv hold held; fi
while [ -e held ] && [ ! -e go ]; do sleep 0.05; done
rm -f "$PWD/held" "$PWD/go"
`

export class HealGate {
  readonly program: string
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
    this.program = `${directory}/glfsheal`
    mkdirSync(directory, { recursive: true })
    writeFileSync(this.program, HEAL_PROGRAM, { mode: 0o755 })
  }

  holdNextCheck(): void {
    writeFileSync(`${this.#directory}/hold`, '')
  }

  async heldCheck(): Promise<void> {
    await until('the check', WAIT_MS, () => !existsSync(`${this.#directory}/hold`))
  }

  releaseCheck(): void {
    writeFileSync(`${this.#directory}/go`, '')
  }

  async heldSecondCheck(): Promise<void> {
    await this.heldCheck()
    this.holdNextCheck()
    this.releaseCheck()
    await this.heldCheck()
  }
}
