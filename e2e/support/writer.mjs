// Writes and syncs numbered files in DIRECTORY until the file STOP exists. Appends the name of each
// acknowledged file to LOG, and each error as `error: …`. A file holds its name 1,000 times. At the end it
// prints the milliseconds that the slowest file took.
import { appendFileSync, existsSync, writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'

const [directory, log, stop, pauseMs = 30] = process.argv.slice(2)
let slowest = 0
for (let n = 0; !existsSync(stop); n++) {
  const name = `file-${n}`
  const began = performance.now()
  try {
    writeFileSync(`${directory}/${name}`, name.repeat(1000), { flush: true })
    appendFileSync(log, `${name}\n`)
  } catch (error) {
    appendFileSync(log, `error: ${error.message}\n`)
  }
  slowest = Math.max(slowest, performance.now() - began)
  // Paced, so that the writer leaves the servers some processor time.
  await setTimeout(Number(pauseMs))
}

process.stdout.write(`${Math.round(slowest)}\n`)
