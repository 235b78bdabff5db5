// Creates, appends to, overwrites, renames and deletes files in DIRECTORY until the file STOP exists, and then
// prints as JSON the errors and the MD5 sum that each file must have. A file whose change failed is left out.
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { setTimeout } from 'node:timers/promises'

const [directory, stop, counter, pauseMs = 20] = process.argv.slice(2)
const files = new Map()
const errors = []
fs.mkdirSync(`${directory}/d`, { recursive: true })
// Stays open across the commit.
const journal = fs.openSync(`${directory}/journal`, 'a')
files.set('journal', '')

function attempt(names, action) {
  try {
    action()
  } catch (error) {
    errors.push(error.message)
    for (const name of names) files.delete(name)
  }
}

for (let n = 0; !fs.existsSync(stop); n++) {
  const at = name => `${directory}/${name}`
  const [fresh, older, oldest] = [`f${n}`, `f${n - 3}`, `d/r${n - 9}`]
  attempt([fresh], () => {
    const text = `${n};`.repeat(n % 7 === 0 ? 90_000 : 500)
    fs.writeFileSync(at(fresh), text, { flush: true })
    files.set(fresh, text)
  })
  attempt(['journal'], () => {
    if (!files.has('journal')) return
    fs.writeSync(journal, `line ${n}\n`)
    files.set('journal', `${files.get('journal')}line ${n}\n`)
  })
  attempt([older, `d/r${n}`], () => {
    if (!files.has(older)) return
    fs.writeFileSync(at(older), 'head', { flag: 'r+', flush: true })
    fs.appendFileSync(at(older), 'tail', { flush: true })
    fs.renameSync(at(older), at(`d/r${n}`))
    files.set(`d/r${n}`, `head${files.get(older).slice(4)}tail`).delete(older)
  })
  attempt([], () => {
    if (n % 2 === 0 && files.delete(oldest)) fs.unlinkSync(at(oldest))
  })
  fs.appendFileSync(counter, '.')
  await setTimeout(Number(pauseMs))
}
attempt(['journal'], () => fs.closeSync(journal))
const sums = [...files].map(([name, text]) => [name, createHash('md5').update(text).digest('hex')])
process.stdout.write(JSON.stringify({ errors, sums: Object.fromEntries(sums) }))
