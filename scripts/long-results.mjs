// Stores the last result of each part of the long tests, so that a run can be resumed.
import { execFileSync } from 'node:child_process'
import { createHash, randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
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
  // git cannot hash a link to a directory.
  const files = untracked.replaceAll(/(.+)\n/g, (line, path) =>
    statSync(join(checkout, path), { throwIfNoEntry: false })?.isDirectory() ? '' : line,
  )
  const changes = git('diff --binary HEAD') + untracked + git('hash-object --stdin-paths', files)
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

  /** An earlier pass must not stand for a repetition that is interrupted. */
  begin(part) {
    if (this.verdict(part) === 'passed') this.record(part, 'not run', 0)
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
