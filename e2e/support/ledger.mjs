// A user who keeps a ledger: `node ledger.mjs DIRECTORY TAG SEED SECONDS` makes, changes, moves and removes
// files and directories whose names begin with TAG, in directories that others use, too. Prints a dot for
// each operation, and then as JSON what must be there afterwards: all that was acknowledged, and nothing else.
// What failed is in doubt.

import { createHash } from 'node:crypto'
import * as fs from 'node:fs'

const [directory, tag, seed, seconds] = process.argv.slice(2)
const SHARED = ['one', 'two', 'three']
const DIRECTORIES_MAX = 20
/** Where the ledger has what was in a directory that may have moved or not. */
const LOST = 'lost'

let state = Number(seed) + 1
function pick(list) {
  // Lehmer's generator: the same seed gives the same wishes.
  state = (state * 48_271) % 2_147_483_647
  return list[state % list.length]
}

/** By path: the file, which several names may share. */
const files = new Map()
const directories = new Set()
const doubtful = new Set()
let count = 0

const at = name => `${directory}/${name}`
const isBelow = (path, parent) => path.startsWith(`${parent}/`)
const fresh = () => `${pick([...SHARED, ...directories])}/${tag}${++count}`
const content = () => `${tag}${count} `.repeat(pick([0, 1, 50, 3000, 20_000]))

/** Names that an operation may have left either way. */
function attempt(names, action) {
  try {
    action()
    return true
  } catch {
    for (const name of names) {
      doubtful.add(name)
      const file = files.get(name)
      if (file !== undefined) file.doubtful = true
      files.delete(name)
    }
    return false
  }
}

function moved(from, to) {
  for (const [path, file] of [...files]) {
    if (!isBelow(path, from)) continue
    files.delete(path)
    files.set(to + path.slice(from.length), file)
  }
  for (const path of [...directories]) {
    if (path !== from && !isBelow(path, from)) continue
    directories.delete(path)
    directories.add(to + path.slice(from.length))
  }
}

const OPERATIONS = {
  create(name = fresh(), text = content()) {
    if (attempt([name], () => fs.writeFileSync(at(name), text, { flag: 'wx' })))
      files.set(name, { text })
  },
  rewrite(name = pick([...files.keys()]), text = content()) {
    if (name !== undefined && attempt([name], () => fs.writeFileSync(at(name), text)))
      files.get(name).text = text
  },
  append(name = pick([...files.keys()]), text = content()) {
    if (name !== undefined && attempt([name], () => fs.appendFileSync(at(name), text)))
      files.get(name).text += text
  },
  rename(from = pick([...files.keys()]), to = pick([fresh(), fresh(), pick([...files.keys()])])) {
    // Two names of one file both stay.
    if (from === undefined || to === undefined || files.get(from) === files.get(to)) return
    if (!attempt([from, to], () => fs.renameSync(at(from), at(to)))) return
    files.set(to, files.get(from))
    files.delete(from)
  },
  link(from = pick([...files.keys()]), to = fresh()) {
    if (from !== undefined && attempt([to, from], () => fs.linkSync(at(from), at(to))))
      files.set(to, files.get(from))
  },
  unlink(name = pick([...files.keys()])) {
    if (files.size > 10 && attempt([name], () => fs.unlinkSync(at(name)))) files.delete(name)
  },
  mkdir(name = fresh()) {
    if (directories.size < DIRECTORIES_MAX && attempt([name], () => fs.mkdirSync(at(name))))
      directories.add(name)
  },
  move(from = pick([...directories]), to = fresh()) {
    if (from === undefined || isBelow(to, from)) return
    if ([...doubtful].some(path => isBelow(path, from))) return
    if (attempt([from, to], () => fs.renameSync(at(from), at(to)))) moved(from, to)
    else moved(from, LOST)
  },
  rmdir(name = pick([...directories])) {
    const inside = path => isBelow(path, name)
    if (name === undefined || [...files.keys(), ...directories, ...doubtful].some(inside)) return
    if (attempt([name], () => fs.rmdirSync(at(name)))) directories.delete(name)
  },
}
const WISHES = ['create', 'create', 'create', 'rename', 'rename', 'rename', 'unlink', 'unlink']
const ALL = [...WISHES, ...Object.keys(OPERATIONS)]

for (const name of SHARED) fs.mkdirSync(at(name), { recursive: true })
const end = performance.now() + Number(seconds) * 1000
let operations = 0
for (; performance.now() < end; operations++) {
  OPERATIONS[pick(ALL)]()
  fs.writeSync(1, '.')
}

const isLost = path => path === LOST || isBelow(path, LOST)
const sum = text => createHash('sha1').update(text).digest('hex')
const certain = [...files].filter(([path]) => !isLost(path))
const ledger = {
  tag,
  operations,
  files: certain.filter(([, file]) => !file.doubtful).map(([path, { text }]) => [path, sum(text)]),
  names: [...certain.map(([path]) => path), ...[...directories].filter(path => !isLost(path))],
  doubtful: [...doubtful],
}
process.stdout.write(JSON.stringify(ledger))
