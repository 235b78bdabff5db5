import { fileURLToPath } from 'node:url'
import { run } from '@ashlar/testkit'
import { expect, test } from 'vitest'

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url))
const AS_NODE_24 = `data:text/javascript,Object.defineProperty(process.versions,'node',{value:'24.16.0'})`

test.each(['bin/gluster', 'bin/glusterfsd', 'bin/mount-glusterfs.mjs', 'scripts/dependencies.mjs'])(
  '%s refuses an older Node',
  async script => {
    const words = ['--import', AS_NODE_24, script, '--version']
    expect(await run(process.execPath, words, { cwd: CHECKOUT })).toMatchObject({
      status: 1,
      out: '',
      err: `Ashlar needs Node 26 or later, but ${process.execPath} is Node 24.16.0.\n`,
    })
  },
)
