// Stores the last result of each part of the long tests, so that a run can be resumed.
import { execFileSync } from 'node:child_process'
import { createHash, randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const DIFF_BYTES_MAX = 1024 ** 3
/** Without git, a result is valid only for the run that has produced it. */
const UNVERSIONED = `unversioned-${randomUUID()}`

const digest = text => createHash('sha256').update(text).digest('hex').slice(0, 8)

/** The commit, followed by a hash of the uncommitted changes if there are any. */
export function revisionOf(checkout) {
  if (!existsSync(join(checkout, '.git'))) return UNVERSIONED
  const git = (words, input) =>
    execFileSync('git', words.split(' '), {
      cwd: checkout,
      encoding: 'utf8',
      input,
      maxBuffer: DIFF_BYTES_MAX,
    })
  const untracked = git('ls-files --others --exclude-standard')
  const changes =
    git('diff --binary HEAD') + untracked + git('hash-object --stdin-paths', untracked)
  const commit = git('rev-parse HEAD').trim()
  return changes === '' ? commit : `${commit}+${digest(changes)}`
}

export class LongResults {
  #directory
  #revision

  constructor(directory, revision) {
    this.#directory = directory
    this.#revision = revision
    mkdirSync(directory, { recursive: true })
  }

  pathOf({ name }, extension) {
    return join(this.#directory, `${name.replaceAll(/\W+/g, '-')}.${digest(name)}.${extension}`)
  }

  /** Of any revision. */
  last(part) {
    const path = this.pathOf(part, 'json')
    return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined
  }

  verdict(part) {
    const last = this.last(part)
    return last?.revision === this.#revision ? last.verdict : 'not run'
  }

  record(part, verdict, seconds) {
    const result = { name: part.name, revision: this.#revision, verdict, seconds }
    writeFileSync(this.pathOf(part, 'new'), `${JSON.stringify(result)}\n`, { flush: true })
    renameSync(this.pathOf(part, 'new'), this.pathOf(part, 'json'))
  }

  /** Failed parts come first, and then the longest, so that no long part runs alone at the end. */
  ordered(parts) {
    const hasFailed = part => Number(this.last(part)?.verdict === 'failed')
    return parts.toSorted(
      (one, other) =>
        hasFailed(other) - hasFailed(one) || (other.seconds ?? 0) - (one.seconds ?? 0),
    )
  }
}
