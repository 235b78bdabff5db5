import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { type Crawl, Crawler, type Visit } from './crawler.ts'

type Tree = { [name: string]: Tree }
const TREE: Tree = { b: { z: {}, y: { k: {} } }, c: {}, a: { x: {} } }

function crawler(
  rest: Partial<Crawl<Tree>> = {},
  more: (path: string) => Partial<Visit<Tree>> = () => ({}),
) {
  const visited: string[] = []
  const visit: Crawl<Tree>['visit'] = async (tree, path, done) => {
    const text = `/${path().join('/')}`
    visited.push(done ? `(${text})` : text)
    return { subdirectories: Object.entries(tree), ...more(text) }
  }
  return { visited, crawler: new Crawler({ visit, ...rest }) }
}

test.each([
  [null, '/ /a /a/x /b /b/y /b/y/k /b/z /c'],
  [['b', 'y'], '(/) (/b) (/b/y) /b/y/k /b/z /c'],
  [['b', 'yy'], '(/) (/b) /b/z /c'],
])('after %j it visits %s', async (after, expected) => {
  const run = crawler({ after })
  await run.crawler.run(TREE)
  expect(run.visited.join(' ')).toBe(expected)
  expect(run.crawler.checkpoint).toEqual(['c'])
})

test('the checkpoint does not pass unfinished or failed work', async () => {
  let fail: (error: Error) => void
  const work = new Promise<void>((_, reject) => (fail = reject))
  const run = crawler({}, path => (path === '/b' ? { work } : {}))
  const running = run.crawler.run(TREE)
  await setImmediate()
  expect(run.visited).toContain('/c')
  expect(run.crawler.checkpoint).toEqual(['a', 'x'])
  fail!(new Error('lost'))
  await expect(running).rejects.toThrow('lost')
  expect(run.crawler.checkpoint).toEqual(['a', 'x'])
})

test('a stopped crawl leaves every directory that it has entered', async () => {
  const left: string[] = []
  const run = crawler({ stopped: () => run.visited.length === 3 }, path => ({
    leave: () => void left.push(path),
  }))
  await run.crawler.run(TREE)
  expect(left).toEqual(['/a/x', '/a', '/'])
})

test('walks a tree that is 50,000 directories deep', async () => {
  const visit = async (depth: number) => ({
    subdirectories: depth < 50_000 ? [['a', depth + 1] as const] : [],
  })
  const deep = new Crawler({ visit })
  await deep.run(0)
  expect(deep.checkpoint).toHaveLength(50_000)
})
