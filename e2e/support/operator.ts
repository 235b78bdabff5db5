/** Operator: reads `gluster pool health` on one server of a TestPool, and runs only the commands that it prints. */

import { type TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'

export class Operator {
  readonly #pool: TestPool
  readonly #server: TestServer

  constructor(pool: TestPool, server: TestServer) {
    this.#pool = pool
    this.#server = server
  }

  /** Waits for a problem whose first line matches, and returns its paragraph. */
  problem(reason: RegExp): Promise<string> {
    return until(`health shows ${reason}`, WAIT_MS, async () => {
      const health = await this.#server.gluster('pool health')
      const found = health.split('\n\n').find(each => reason.test(each.split('\n')[0] ?? ''))
      if (found === undefined) throw new Error(health)
      return found
    })
  }

  async follow(reason: RegExp, values?: Readonly<Record<string, string>>): Promise<void> {
    await this.run(await this.problem(reason), values)
  }

  /** Runs the command after `label` in a problem's paragraph. `values` fill in its words in capitals. */
  async run(
    problem: string,
    { label = 'Remedy', ...values }: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    const line = problem.split('\n').find(each => each.startsWith(`${label}: `))
    if (line === undefined) throw new Error(`no line "${label}" in: ${problem}`)
    const script = line
      .slice(label.length + 2)
      .replace(/\b[A-Z][A-Z-]+\b/g, word => values[word] ?? word)
    for (const command of script.split(/ && |; /)) await this.#execute(command)
  }

  async healthy(): Promise<void> {
    await until('health is ok', WAIT_MS, async () => {
      const health = await this.#server.gluster('pool health')
      if (!health.startsWith('Health: ok')) throw new Error(health)
      return true
    })
  }

  /** The machines have neither sshd nor systemd. Questions are answered with yes. */
  async #execute(command: string): Promise<void> {
    const [, number, remote = ''] = /^ssh server(\d+) (.*)/.exec(command) ?? []
    // A check exits with 2 if it has repaired all its findings.
    const repaired = / check \S+ repair$/.test(command) ? ' || test $? = 2' : ''
    if (number === undefined) return void (await this.#server.sh(`echo y | ${command}${repaired}`))
    const server = this.#pool.server(Number(number))
    if (remote === 'systemctl restart glusterd') await server.stopGlusterd()
    if (/^systemctl (re)?start glusterd$/.test(remote)) await server.startGlusterd()
    else await server.sh(remote)
  }
}
