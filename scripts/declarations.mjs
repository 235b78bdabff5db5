// Copies the type declarations that the library's index reaches, with imports of the private workspace
// packages rewritten to relative paths.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'

const SPECIFIER = /^((?:import|export)\b[^'"\n]*?\bfrom |import |.*\bimport\()(['"])([^'"]+)\2/gm

/** Writes `output/PACKAGE/MODULE.d.ts`. Throws for an import that the npm package could not resolve. */
export function collectDeclarations(packages, entryPackage, output) {
  const modules = new Set([`${entryPackage}/index`])
  for (const module of modules) {
    const source = join(packages, `${module.replace('/', '/dist/')}.d.ts`)
    const text = readFileSync(source, 'utf8')
      .replace(/^\/\/# sourceMappingURL=.*$/m, '')
      .replace(SPECIFIER, (whole, before, quote, specifier) => {
        if (specifier.startsWith('node:')) return whole
        const target = resolveModule(module, specifier)
        modules.add(target)
        return `${before}${quote}./${relative(dirname(module), target)}.js${quote}`
      })
    const file = join(output, `${module}.d.ts`)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, `/// <reference types="node" />\n${text}`)
  }
}

function resolveModule(importer, specifier) {
  if (specifier.startsWith('.')) return join(dirname(importer), specifier.replace(/\.[jt]s$/, ''))
  if (specifier.startsWith('@ashlar/')) return `${specifier.slice('@ashlar/'.length)}/index`
  throw new Error(`The library's types import '${specifier}' in ${importer}, which is not shipped.`)
}
