/**
 * Volfiles: the text that describes a graph of translators, parsed and printed.
 * Grammar as in libglusterfs/src/graph.l and graph.y; the printed form is
 * glusterd's own, byte for byte.
 */

import { withVisibleCharacters } from './base/edited-text.ts'

export interface VolfileNode {
  readonly name: string
  /** `cluster/distribute` and so on. */
  readonly type: string
  readonly options: ReadonlyMap<string, string>
  readonly subvolumes: readonly string[]
}

/** Nodes in file order: leaves first, the last is the top of the graph. */
export interface Volfile {
  readonly nodes: readonly VolfileNode[]
}

export class VolfileError extends Error {
  override name = 'VolfileError'
  readonly line: number

  constructor(line: number, message: string) {
    super(`volfile line ${line}: ${withVisibleCharacters(message)}`)
    this.line = line
  }
}

interface Word {
  readonly text: string
  readonly line: number
  readonly quoted: boolean
  /** The blanks between the previous word and this one. */
  readonly gap: string
}

const LINE_END = /\r\n|[\n\r\u2028\u2029]/
/** Every character of a line matches one alternative, so the scanner cannot stop early. */
const TOKEN = /(?<blanks>\s+)|#.*|"(?<quoted>(?:[^"\\]|\\.)*)"|(?<plain>[^\s"]+)|(?<open>")/g

/** All of Unicode's spaces separate words: a web page indents with no-break spaces. */
function* words(text: string): Generator<Word> {
  for (const [index, content] of text.split(LINE_END).entries()) {
    const line = index + 1
    let gap = ''
    for (const { groups = {} } of content.matchAll(TOKEN)) {
      const { blanks, quoted, plain, open } = groups
      if (open !== undefined) throw new VolfileError(line, 'a quotation mark is not closed')
      const word = quoted ?? plain
      if (word !== undefined) yield { text: word, line, quoted: quoted !== undefined, gap }
      gap = blanks ?? ''
    }
  }
}

const KEYWORDS = new Set(['volume', 'type', 'option', 'subvolumes', 'end-volume'])

function keyword(word: Word | undefined): string | undefined {
  if (word === undefined || word.quoted) return undefined
  const text = word.text.toLowerCase()
  return KEYWORDS.has(text) ? text : undefined
}

interface Draft {
  name: string
  line: number
  type: string | undefined
  options: Map<string, string>
  subvolumes: string[] | undefined
}

/**
 * Throws VolfileError with the line of the first mistake. With `requireOneGraph`, a volume that is
 * not below the last one is a mistake too: a file that is cut off after its second replica would
 * otherwise mount that replica alone.
 */
export function parseVolfile(text: string, { requireOneGraph = false } = {}): Volfile {
  const all = [...words(text)]
  const nodes: VolfileNode[] = []
  const names = new Set<string>()
  /** The lines of the volumes that are not yet the subvolume of another, by name. */
  const tops = new Map<string, number>()
  let draft: Draft | undefined
  let at = 0
  const lineNow = (): number => all[at]?.line ?? all.at(-1)?.line ?? 1
  const take = (what: string): string => {
    const word = all[at]
    const { line } = all[at - 1] as Word
    // A keyword on a later line begins the next statement.
    if (word === undefined || (word.line > line && keyword(word) !== undefined))
      throw new VolfileError(line, `${what} is missing`)
    at += 1
    return word.text
  }

  while (at < all.length) {
    const word = all[at] as Word
    const key = keyword(word)
    at += 1
    if (key === 'volume') {
      if (draft !== undefined)
        throw new VolfileError(word.line, `volume '${draft.name}' has no end-volume`)
      const name = take('the name of the volume')
      if (names.has(name)) throw new VolfileError(word.line, `volume '${name}' is defined twice`)
      draft = { name, line: word.line, type: undefined, options: new Map(), subvolumes: undefined }
      continue
    }
    if (draft === undefined)
      throw new VolfileError(word.line, `'${word.text}' stands outside of a volume`)
    if (key === 'type') {
      if (draft.type !== undefined)
        throw new VolfileError(word.line, `volume '${draft.name}' has two types`)
      draft.type = take('the type')
    } else if (key === 'option') {
      const name = take('the name of the option')
      draft.options.set(name, optionValue())
    } else if (key === 'subvolumes') {
      if (draft.subvolumes !== undefined) {
        throw new VolfileError(word.line, `volume '${draft.name}' lists subvolumes twice`)
      }
      draft.subvolumes = subvolumeNames()
    } else if (key === 'end-volume') {
      if (draft.type === undefined)
        throw new VolfileError(word.line, `volume '${draft.name}' has no type`)
      nodes.push({
        name: draft.name,
        type: draft.type,
        options: draft.options,
        subvolumes: draft.subvolumes ?? [],
      })
      names.add(draft.name)
      tops.set(draft.name, draft.line)
      draft = undefined
    } else {
      throw new VolfileError(word.line, `'${word.text}' is not understood`)
    }
  }
  if (draft !== undefined)
    throw new VolfileError(lineNow(), `volume '${draft.name}' has no end-volume`)
  if (nodes.length === 0) throw new VolfileError(1, 'no volume is defined')
  if (requireOneGraph && tops.size > 1) {
    const [[name, line]] = [...tops] as [[string, number]]
    const top = nodes.at(-1)?.name
    throw new VolfileError(line, `volume '${name}' is not below the last volume, '${top}'`)
  }
  return { nodes }

  /** glusterd writes values that hold blanks without quotation marks: the value is the rest of the line. */
  function optionValue(): string {
    const line = (all[at - 1] as Word).line
    if (all[at]?.line !== line) throw new VolfileError(line, 'an option has no value')
    let value = take('the value')
    for (let word = all[at]; word?.line === line; word = all[++at]) {
      // A no-break space within a value stays, because a brick's path can have one.
      value += (word.gap.replace(/[ \t]+/g, ' ') || ' ') + word.text
    }
    return value
  }

  function subvolumeNames(): string[] {
    const list = new Set<string>()
    while (at < all.length && keyword(all[at]) === undefined) {
      const word = all[at] as Word
      if (!names.has(word.text))
        throw new VolfileError(word.line, `subvolume '${word.text}' is not defined`)
      if (list.has(word.text))
        throw new VolfileError(word.line, `subvolume '${word.text}' is listed twice`)
      list.add(word.text)
      tops.delete(word.text)
      at += 1
    }
    if (list.size === 0) throw new VolfileError(lineNow(), 'subvolumes lists none')
    return [...list]
  }
}

/** The text as glusterd writes it: a blank line between volumes, none at the end. */
export function printVolfile(volfile: Volfile): string {
  return volfile.nodes.map(printNode).join('\n')
}

function printNode(node: VolfileNode): string {
  let text = `volume ${printName(node.name)}\n    type ${printName(node.type)}\n`
  for (const [key, value] of node.options)
    text += `    option ${printName(key)} ${printValue(value)}\n`
  if (node.subvolumes.length > 0)
    text += `    subvolumes ${node.subvolumes.map(printName).join(' ')}\n`
  return `${text}end-volume\n`
}

/** Translators and options that are named after a brick's path may have blanks in their name. */
function printName(name: string): string {
  return /[\s#]|^$/.test(name) || KEYWORDS.has(name.toLowerCase()) ? `"${name}"` : name
}

/** A value may be several words; more than one blank between them would not survive. */
function printValue(value: string): string {
  return /[\t#]|^\s|\s$| {2}|^$/.test(value) ? `"${value}"` : value
}

/** False if a volfile with this value of an option could not be read. */
export function fitsVolfile(value: string): boolean {
  const printed = printValue(value)
  return (
    !LINE_END.test(printed) &&
    printed.matchAll(TOKEN).every(({ groups }) => groups?.['open'] === undefined)
  )
}

/** True when only options differ: a graph of one can be reconfigured into the other. */
export function sameTopology(one: Volfile, other: Volfile): boolean {
  if (one.nodes.length !== other.nodes.length) return false
  return one.nodes.every((node, i) => {
    const twin = other.nodes[i] as VolfileNode
    return (
      node.name === twin.name &&
      node.type === twin.type &&
      node.subvolumes.length === twin.subvolumes.length &&
      node.subvolumes.every((name, k) => name === twin.subvolumes[k])
    )
  })
}
