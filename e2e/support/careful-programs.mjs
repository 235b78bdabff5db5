// careful-programs.mjs work|verify DIRECTORY LEDGER: programs that sync their work, and record in LEDGER
// how far they have got. Any failed call ends the process. `work` runs until LEDGER.stop exists.

import assert from 'node:assert'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { mkdir, open, readFile, rename, unlink } from 'node:fs/promises'

const [verb, root, ledger] = process.argv.slice(2)
const RECORD_BYTES = 70_001
const BLOCKS = 13
const BLOCK_SPACING = 4 << 20

const dataOf = (step, bytes) => Buffer.alloc(bytes, createHash('md5').update(`${step}`).digest())

async function using(path, flags, action) {
  const file = await open(path, flags)
  await action(file)
  await file.sync()
  await file.close()
}
const store = (path, data) => using(path, 'w', file => file.write(data))
const sync = path => using(path, 'r', () => {})
const has = async (path, data) => assert((await readFile(path)).equals(data), path)

/** Each has a step, and a check of one step that has been recorded. */
const PROGRAMS = {
  mail: {
    async step(at, step) {
      await store(`${at}/tmp${step}`, dataOf(step, 3001))
      await rename(`${at}/tmp${step}`, `${at}/m${step}`)
      await sync(at)
    },
    check: (at, step) => has(`${at}/m${step}`, dataOf(step, 3001)),
  },
  database: {
    async step(at, step) {
      await using(`${at}/journal`, 'wx', file => file.write(dataOf(step, 900)))
      await sync(at)
      await store(`${at}/next`, dataOf(step, 700))
      await rename(`${at}/next`, `${at}/now`)
      await unlink(`${at}/journal`)
    },
    check: (at, step, last) => step === last && has(`${at}/now`, dataOf(step, 700)),
  },
  log: {
    step: (at, step) => using(`${at}/log`, 'a', file => file.write(dataOf(step, RECORD_BYTES))),
    check: (at, step, last) =>
      step === last &&
      has(
        `${at}/log`,
        Buffer.concat(Array.from({ length: last + 1 }, (_, n) => dataOf(n, RECORD_BYTES))),
      ),
  },
  image: {
    async step(at, step) {
      if (step === 0) await store(`${at}/image`, dataOf(0, BLOCKS * BLOCK_SPACING))
      const position = (step % BLOCKS) * BLOCK_SPACING
      await using(`${at}/image`, 'r+', file => file.write(dataOf(step, 4096), 0, 4096, position))
    },
    check: (at, step, last) =>
      step > last - BLOCKS &&
      using(`${at}/image`, 'r', async file => {
        const { buffer } = await file.read(
          Buffer.alloc(4096),
          0,
          4096,
          (step % BLOCKS) * BLOCK_SPACING,
        )
        assert(buffer.equals(dataOf(step, 4096)), `block ${step}`)
      }),
  },
  folders: {
    async step(at, step) {
      await mkdir(`${at}/t${step}`)
      await store(`${at}/t${step}/f`, dataOf(step, 9))
      await sync(`${at}/t${step}`)
      await rename(`${at}/t${step}`, `${at}/d${step}`)
      await sync(at)
    },
    check: (at, step) => has(`${at}/d${step}/f`, dataOf(step, 9)),
  },
}

async function work(name, { step }) {
  await mkdir(`${root}/${name}`)
  for (let number = 0; !existsSync(`${ledger}.stop`); number++) {
    await step(`${root}/${name}`, number)
    writeFileSync(`${ledger}.${name}`, String(number))
  }
}

async function verify(name, { check }) {
  const last = Number(readFileSync(`${ledger}.${name}`, 'utf8'))
  for (let number = 0; number <= last; number++) await check(`${root}/${name}`, number, last)
}

const run = verb === 'work' ? work : verify
await Promise.all(Object.entries(PROGRAMS).map(([name, program]) => run(name, program)))
