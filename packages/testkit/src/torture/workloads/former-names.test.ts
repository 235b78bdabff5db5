import { expect, it } from 'vitest'
import { FormerNames } from './former-names.ts'

const treeOf = inodes =>
  Object.fromEntries(Object.entries(inodes).map(([path, inode]) => [path, { inode }]))

function possiblePaths(first, ...later) {
  const names = new FormerNames(['top'], treeOf(first))
  return later.flatMap(each => Object.keys(names.add(treeOf(each))))
}

it('finds a new file under the former name of its directory', () => {
  const paths = possiblePaths({ 'top/a': 'd' }, { 'top/b': 'd' }, { 'top/b': 'd', 'top/b/f': 'f' })
  expect(paths).toEqual(['top/a/f'])
})

it('finds a removed file under the new name of its directory', () => {
  const paths = possiblePaths({ 'top/a': 'd', 'top/a/f': 'f' }, { 'top/a': 'd' }, { 'top/b': 'd' })
  expect(paths).toEqual(['top/b/f'])
})

it('puts no directory into itself', () => {
  const paths = possiblePaths({ 'top/a': 'a', 'top/a/b': 'b' }, { 'top/c': 'b', 'top/c/d': 'a' })
  expect(paths).toEqual([])
})
