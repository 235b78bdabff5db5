// Races for a few names: `node races.mjs SEED SECONDS DIRECTORY…`, two workers for each directory, which
// are mounts of the same one. They make, replace, rename, link and remove files and directories of the same
// names; what each of them is told does not matter, what is left does. Prints what is wrong then: names
// listed twice, names that are listed and not there, mounts that see different trees, and what cannot be
// removed.

import { isMainThread, Worker, workerData } from 'node:worker_threads'
import * as fs from 'node:fs'
import { setTimeout } from 'node:timers/promises'

const ROOMS = ['x', 'y']
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']
const SLOW_MS = 8000
const SETTLES_MS = 10_000

/** Numbers below `limit`, the same for the same seed. */
function rng(seed) {
  let state = seed >>> 0
  return limit => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) % limit
  }
}

function work({ directory, tag, seed, until }) {
  const roll = rng(seed)
  const pick = () => `${directory}/${ROOMS[roll(ROOMS.length)]}/${NAMES[roll(NAMES.length)]}`
  const actions = [
    () => fs.writeFileSync(pick(), tag),
    () => fs.renameSync(pick(), pick()),
    () => fs.renameSync(pick(), pick()),
    () => fs.unlinkSync(pick()),
    () => fs.linkSync(pick(), pick()),
    () => fs.mkdirSync(pick()),
    () => fs.mkdirSync(pick()),
    () => fs.rmdirSync(pick()),
    () => fs.readFileSync(pick()),
    () => {
      fs.writeFileSync(`${directory}/new-${tag}`, tag)
      try {
        fs.renameSync(`${directory}/new-${tag}`, pick())
      } catch (error) {
        fs.unlinkSync(`${directory}/new-${tag}`)
        throw error
      }
    },
  ]
  while (Date.now() < until) {
    const index = roll(actions.length)
    const begun = Date.now()
    let said = 'done'
    try {
      actions[index]()
    } catch (error) {
      said = error.message
    }
    const took = Date.now() - begun
    if (took > SLOW_MS) process.stdout.write(`${tag}: ${took} ms for action ${index}: ${said}\n`)
  }
}

/** Everything below a directory as lines; `problems` takes what no tree should have. */
function tree(directory, path, problems) {
  const names = fs.readdirSync(`${directory}${path}`)
  const twice = names.filter((name, i) => names.indexOf(name) !== i)
  if (twice.length > 0) problems.push(`${directory}${path}: listed twice: ${twice.join(' ')}`)
  return [...new Set(names)].sort().flatMap(name => {
    const inside = `${path}/${name}`
    try {
      const stat = fs.lstatSync(`${directory}${inside}`)
      if (stat.isDirectory()) return [`${inside}/`, ...tree(directory, inside, problems)]
      return [`${inside} ${stat.size} ${fs.readFileSync(`${directory}${inside}`, 'utf8')}`]
    } catch (error) {
      problems.push(`${directory}${inside}: ${error.message}`)
      return [`${inside} ?`]
    }
  })
}

function check(directories) {
  const problems = []
  const trees = directories.map(directory => tree(directory, '', problems).join('\n'))
  if (new Set(trees).size > 1)
    problems.push(
      `different trees:\n${trees.map((lines, i) => `${directories[i]}\n${lines}`).join('\n')}`,
    )
  return problems
}

if (isMainThread) {
  const [seed, seconds, ...directories] = process.argv.slice(2)
  for (const room of ROOMS) fs.mkdirSync(`${directories[0]}/${room}`, { recursive: true })
  const until = Date.now() + Number(seconds) * 1000
  await Promise.all(
    [...directories, ...directories].map(
      (directory, i) =>
        new Promise((resolve, reject) => {
          const own = { directory, tag: String.fromCharCode(65 + i), until }
          const worker = new Worker(new URL(import.meta.url), {
            workerData: { ...own, seed: Number(seed) * 100 + i },
          })
          worker.on('error', reject)
          worker.on('exit', resolve)
        }),
    ),
  )
  // What the kernels still know of before is of a second at most.
  const settled = Date.now() + SETTLES_MS
  let problems = check(directories)
  while (problems.length > 0 && Date.now() < settled) {
    await setTimeout(500)
    problems = check(directories)
  }
  for (const room of problems.length > 0 ? [] : ROOMS)
    try {
      fs.rmSync(`${directories[0]}/${room}`, { recursive: true })
    } catch (error) {
      problems.push(`cannot be removed: ${error.message}`)
    }
  for (const problem of problems) process.stdout.write(`${problem}\n`)
  process.exitCode = problems.length === 0 ? 0 : 1
} else {
  work(workerData)
}
