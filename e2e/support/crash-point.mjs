// Loaded into glusterd with --import. While the file /run/crash-point holds a number N, glusterd
// kills itself at the Nth of these points: just before and just after it replaces its copy of the
// definition or its journal of claims. In a pool "before" means that etcd has the change already.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const COUNTDOWN = '/run/crash-point'
const { renameSync } = fs

function pass() {
  if (!fs.existsSync(COUNTDOWN)) return
  const left = Number(fs.readFileSync(COUNTDOWN, 'utf8')) - 1
  if (left > 0) return fs.writeFileSync(COUNTDOWN, String(left))
  fs.rmSync(COUNTDOWN)
  process.kill(process.pid, 'SIGKILL')
}

fs.renameSync = (from, to) => {
  const counts = /\/pool\/(state|claims)\.json$/.test(String(to))
  if (counts) pass()
  renameSync(from, to)
  if (counts) pass()
}
syncBuiltinESMExports()
