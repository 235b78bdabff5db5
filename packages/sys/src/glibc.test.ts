// Every function that is bound without a fallback must exist in the oldest supported glibc.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { lacksPrograms } from '@ashlar/testkit'
import { expect, test } from 'vitest'

const OLDEST_MINOR = 28
const libc = /\/\S*\/libc\.so\.6/.exec(readFileSync('/proc/self/maps', 'utf8'))?.[0]

const skipped = libc === undefined || lacksPrograms('objdump')

test.skipIf(skipped)('no required function is newer than glibc 2.28', () => {
  const symbols = execFileSync('objdump', ['-T', libc ?? ''], { encoding: 'utf8' })
  const names = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
    .filter(file => file.endsWith('.ts') && !file.endsWith('.test.ts'))
    .map(file => readFileSync(`${import.meta.dirname}/${file}`, 'utf8'))
    .flatMap(source => [...source.matchAll(/\bnative\(\s*'[^(']*?(\w+)\(/g)].map(match => match[1]))
  expect(names).toContain('statx')
  const introduced = (name: string | undefined) => {
    const versions = symbols.matchAll(new RegExp(`GLIBC_2\\.(\\d+)\\S*\\s+${name}$`, 'gm'))
    return Math.min(...[...versions].map(match => Number(match[1])))
  }
  expect(names.filter(name => introduced(name) > OLDEST_MINOR)).toEqual([])
})
