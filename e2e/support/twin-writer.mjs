// Writes, appends, renames and deletes in DIRECTORY, and does the same in the local TWIN, until STOP
// exists. Prints each failed operation. Its file is then in an unknown state, and is deleted.
// usage: twin-writer.mjs DIRECTORY TWIN STOP

import { randomBytes, randomInt } from 'node:crypto'
import fs from 'node:fs'

const [directory, twin, stop] = process.argv.slice(2)
const roots = [directory, twin]
const FOLDERS = ['.', 'x', 'x/y', 'z']
const files = []
const spoiled = []
let serial = 0

const freshName = () => `${FOLDERS[randomInt(FOLDERS.length)]}/f${serial++}`
const each = (file, work) => roots.forEach((root, n) => work(`${root}/${file.name}`, file.fds[n]))

function create(size) {
  const file = { name: freshName(), size, fds: [] }
  files.push(file)
  attempt('create', file, () => {
    const [data, mode] = [randomBytes(size), 0o600 + randomInt(8) * 8]
    for (const root of roots) file.fds.push(fs.openSync(`${root}/${file.name}`, 'wx', mode))
    each(file, (_, fd) => fs.writeFileSync(fd, data))
    fs.fsyncSync(file.fds[0])
  })
}

function forget(file) {
  files.splice(files.indexOf(file), 1)
  for (const fd of file.fds) fs.close(fd, () => undefined)
}

function attempt(what, file, work) {
  const names = [file.name]
  try {
    work(names)
  } catch (error) {
    process.stdout.write(`${what} ${file.name}: ${error.code}\n`)
    forget(file)
    spoiled.push({ names, mustExist: what !== 'create' && what !== 'delete' })
  }
}

const OPERATIONS = {
  write(file) {
    const data = randomBytes(1 + randomInt(9000))
    const offset = randomInt(Math.max(1, file.size - data.length))
    each(file, (_, fd) => fs.writeSync(fd, data, 0, data.length, offset))
    fs.fsyncSync(file.fds[0])
  },
  append(file) {
    const data = randomBytes(1 + randomInt(3000))
    each(file, path =>
      fs.appendFileSync(path, data, { flag: fs.constants.O_WRONLY | fs.constants.O_APPEND }),
    )
  },
  rename(file, names) {
    const name = freshName()
    names.push(name)
    for (const root of roots) fs.renameSync(`${root}/${file.name}`, `${root}/${name}`)
    file.name = name
  },
  delete(file) {
    each(file, path => fs.unlinkSync(path))
    forget(file)
    create(randomInt(50_000))
  },
}
const KINDS = ['write', 'write', 'write', 'write', 'append', 'append', 'append', 'rename', 'delete']

for (const root of roots)
  for (const folder of FOLDERS) fs.mkdirSync(`${root}/${folder}`, { recursive: true })
for (let n = 0; n < 30; n++) create(n < 8 ? 3_000_000 : randomInt(50_000))
fs.writeFileSync(`${twin}.ready`, '')
while (!fs.existsSync(stop)) {
  if (files.length < 30) create(randomInt(50_000))
  // The large files are written most, and never deleted.
  const file = files[randomInt(randomInt(2) === 0 ? 8 : files.length)]
  const kind = KINDS[randomInt(KINDS.length - (file?.size > 1_000_000 ? 1 : 0))]
  if (file !== undefined) attempt(kind, file, names => OPERATIONS[kind](file, names))
}
for (const file of files) for (const fd of file.fds) fs.closeSync(fd)
for (const { names, mustExist } of spoiled) {
  const kept = names.filter(name => fs.existsSync(`${directory}/${name}`))
  if (mustExist && kept.length === 0) throw new Error(`${names[0]} was lost by a failed operation`)
  for (const root of roots) for (const name of names) fs.rmSync(`${root}/${name}`, { force: true })
}
