// Documents that a machine can judge: titles, links that lead somewhere, options that there are, and
// no path of the machine they were written on.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

function filesUnder(folder: string, end: string): string[] {
  const absolute = join(ROOT, folder)
  if (!existsSync(absolute)) return []
  return readdirSync(absolute, { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile() && entry.name.endsWith(end))
    .map(entry => relative(ROOT, join(entry.parentPath, entry.name)))
    .filter(path => !/(^|\/)(node_modules|dist|fixtures)\//.test(path))
    .sort()
}

/** The anchors that GitHub gives a document's headings. */
function anchorsOf(file: string): string[] {
  return [...readFileSync(file, 'utf8').matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  )
}

test('documents have valid links and name existing options', () => {
  const findings: string[] = []
  const table = readFileSync(join(ROOT, 'packages/glusterd/src/model/options/table.ts'), 'utf8')
  const documents = [
    ...readdirSync(ROOT).filter(name => name.endsWith('.md')),
    ...filesUnder('docs', '.md'),
    ...filesUnder('packages', 'README.md'),
    ...filesUnder('bench', 'README.md'),
  ]
  for (const path of documents) {
    const lines = readFileSync(join(ROOT, path), 'utf8').split('\n')
    if (!lines[0]?.startsWith('# ')) findings.push(`${path}:1: begin with a title`)
    lines.forEach((line, i) => {
      if (/\/home\/\w+\/|\/work\/\w+/.test(line))
        findings.push(`${path}:${i + 1}: a path of some machine`)
      for (const match of line.matchAll(/\]\(([^)#\s]*)(?:#([^)]*))?\)/g)) {
        const [, target = '', anchor] = match
        if (/^https?:/.test(target)) continue
        const file = target === '' ? join(ROOT, path) : join(ROOT, dirname(path), target)
        if (!existsSync(file)) findings.push(`${path}:${i + 1}: ${target} is not there`)
        else if (anchor !== undefined && !anchorsOf(file).includes(anchor))
          findings.push(`${path}:${i + 1}: ${target} has no heading #${anchor}`)
      }
      for (const match of line.matchAll(/volume (?:set|get|reset) \S+ ([a-z-]+\.[a-z-]+)/g))
        if (!match[1]?.startsWith('user.') && !table.includes(`'${match[1]}'`))
          findings.push(`${path}:${i + 1}: there is no option ${match[1]}`)
    })
  }
  expect(findings).toEqual([])
})
