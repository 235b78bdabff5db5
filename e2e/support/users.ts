// Users who work on mounts of one volume, each with a ledger of what was acknowledged (ledger.mjs), and what
// becomes of that while troubles come one after the other.
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { type SeededRandom, succeed, until, WAIT_MS } from '@ashlar/testkit'

const LEDGER = fileURLToPath(new URL('./ledger.mjs', import.meta.url))
const SETTLED_MS_MAX = 30_000

/** How long the users work. */
export const SECONDS = Number(process.env['ASHLAR_SECONDS'] ?? 30)

export interface Trouble {
  begin(): Promise<void>
  end(): Promise<void>
}

interface Ledger {
  readonly tag: string
  readonly operations: number
  /** Paths and sums of what must be in them. */
  readonly files: readonly (readonly [string, string])[]
  /** Every name that may be there. */
  readonly names: readonly string[]
  /** Names of failed operations. */
  readonly doubtful: readonly string[]
}

export class Users {
  /** Of all users. */
  #operations = 0
  #working = true
  readonly #ledgers: Promise<readonly Ledger[]>

  /** One user for each mount, from now on. */
  constructor(mounts: readonly string[], seed: number) {
    const users = mounts.map((mount, i) =>
      this.#work(mount, 'abcdefgh'[i] as string, seed * 10 + i),
    )
    this.#ledgers = Promise.all(users).finally(() => {
      this.#working = false
    })
  }

  async #work(mount: string, tag: string, seed: number): Promise<Ledger> {
    const words = [LEDGER, mount, tag, String(seed), String(SECONDS)]
    const child = spawn('node', words, { stdio: ['ignore', 'pipe', 'inherit'] })
    let told = ''
    child.stdout.on('data', chunk => {
      told += String(chunk)
      this.#operations += String(chunk).length
    })
    await once(child, 'close')
    return JSON.parse(told.slice(told.indexOf('{'))) as Ledger
  }

  /** One trouble after the other, until the users are done. Gives their ledgers. */
  async endure(troubles: readonly Trouble[], rng: SeededRandom): Promise<readonly Ledger[]> {
    while (this.#working) {
      await this.#pass(rng.pick([100, 200, 400]))
      const trouble = rng.pick(troubles)
      await trouble.begin()
      await this.#pass(rng.pick([100, 200, 300]))
      await trouble.end()
    }
    return this.#ledgers
  }

  /** A trouble, or the time between two, lasts for so many operations. */
  async #pass(count: number): Promise<void> {
    const before = this.#operations
    await until(
      'the users go on',
      WAIT_MS,
      () => !this.#working || this.#operations >= before + count,
    )
  }
}

/** What is wrong by the ledgers with the tree that their users have worked on. */
export async function audit(root: string, ledgers: readonly Ledger[]): Promise<string[]> {
  // A rename over another file that was not answered leaves both, until the client sees to that.
  const listed = await until('each name is listed once', SETTLED_MS_MAX, () => {
    const names = readdirSync(root, { recursive: true }).map(String)
    const twice = names.filter((name, i) => names.indexOf(name) < i)
    if (twice.length > 0) throw new Error(`twice: ${twice.join(' ')}`)
    return new Set(names)
  })
  return ledgers.flatMap(ledger => [...wrongFiles(root, ledger), ...wrongNames(listed, ledger)])
}

function wrongFiles(root: string, { files }: Ledger): string[] {
  return files.flatMap(([path, sum]) => {
    try {
      const found = createHash('sha1')
        .update(readFileSync(`${root}/${path}`))
        .digest('hex')
      return found === sum ? [] : [`${path} has other content`]
    } catch (error) {
      return [`${path}: ${String(error)}`]
    }
  })
}

function wrongNames(listed: ReadonlySet<string>, { tag, names, doubtful }: Ledger): string[] {
  const allowed = new Set([...names, ...doubtful])
  const isAllowed = (path: string): boolean =>
    allowed.has(path) || doubtful.some(name => path.startsWith(`${name}/`))
  const own = [...listed].filter(path => path.slice(path.lastIndexOf('/') + 1).startsWith(tag))
  return [
    ...own.filter(path => !isAllowed(path)).map(path => `${path} has come back`),
    ...names
      .filter(path => !listed.has(path) && !doubtful.includes(path))
      .map(path => `${path} is not listed`),
  ]
}

/** Of a volume with so many bricks: nothing is left to heal, by `heal info summary`. */
export function isHealed(summary: string, bricks: number): boolean {
  const counts = [...summary.matchAll(/Total Number of entries: (\S+)/g)].map(([, count]) => count)
  return counts.length === bricks && counts.every(count => count === '0')
}

/** Throws what differs of two copies, by the directories of their bricks. */
export async function compareCopies(one: string, other: string): Promise<void> {
  await succeed('diff', ['-r', '--no-dereference', '-x', '.glusterfs*', one, other])
}
