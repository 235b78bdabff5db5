/** The content of `/.meta`: the translators of the active graph, under GlusterFS's file names. */

import type { Graph } from '@ashlar/core'

/** A directory's entries, or a function that returns a file's text. */
export type MetaEntry = string[] | (() => string)

type Tree = ReadonlyMap<string, Tree> | (() => string)

/** The entry at `names` below `/.meta`. */
export function metaEntry(graph: Graph, names: readonly string[]): MetaEntry | undefined {
  let tree: Tree | undefined = treeOf(graph)
  for (const name of names) tree = typeof tree === 'function' ? undefined : tree?.get(name)
  return tree === undefined || typeof tree === 'function' ? tree : [...tree.keys()]
}

function treeOf(graph: Graph): Tree {
  const directory = (entries: Record<string, Tree>): Tree => new Map(Object.entries(entries))
  const optionsOf = (name: string): Tree => {
    const options = graph.volfile.nodes.find(node => node.name === name)?.options ?? []
    // The credentials of a trusted volfile give access to every brick.
    const shown = [...options].filter(([key]) => key !== 'password' && !key.includes('/'))
    return new Map(shown.map(([key, value]) => [key, () => `${value}\n`]))
  }
  const translators = [...graph.xlators()]
    .filter(({ name }) => !name.includes('/'))
    .map(({ name, type, xlator }): [string, Tree] => [
      name,
      directory({
        name: () => `${name}\n`,
        type: () => `${type}\n`,
        options: optionsOf(name),
        private: () => privateText(`${type}.${name}`, xlator.dump?.() ?? {}),
      }),
    ])
  return directory({
    graphs: directory({ active: new Map(translators) }),
    process_uuid: () => `${graph.info.process.uuid}\n`,
  })
}

/** As a section of a statedump, but with blanks around the `=`: scripts take the third word. */
function privateText(title: string, values: Readonly<Record<string, unknown>>): string {
  const lines = Object.entries(values).map(
    ([key, value]) => `${key} = ${typeof value === 'string' ? value : JSON.stringify(value)}\n`,
  )
  return `[${title}]\n${lines.join('')}`
}
