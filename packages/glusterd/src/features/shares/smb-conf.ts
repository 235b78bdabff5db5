/** Reads the operator's smb.conf. Facts: smb.conf(5). */

import { readIfPresent } from '../../system/files.ts'

/** Also ends a cycle of includes. */
const INCLUDE_DEPTH_MAX = 4

/** Replaces each include line with the text of its file. The file `except` counts as empty. */
export function withIncludes(text: string, except: string, depth = 0): string {
  return text.replaceAll(/^[ \t]*include[ \t]*=[ \t]*(\/.*\S)/gim, (_line, file: string) =>
    file === except || depth === INCLUDE_DEPTH_MAX
      ? ''
      : withIncludes(readIfPresent(file) ?? '', except, depth + 1),
  )
}

/** The text of each section, by its name in lower case. */
export function sectionsOf(text: string): Map<string, string> {
  return new Map(sectionList(text))
}

/** Looks up a parameter of [global], which is the default of every share. */
export type Globals = (...synonyms: string[]) => string | undefined

export function globalsOf(text: string): Globals {
  const parameters = sectionList(`[global]\n${text.replaceAll(/\\\r?\n/g, ' ')}`)
    .filter(([name]) => /^globals?$/.test(name))
    .flatMap(([, section]) => [...section.matchAll(/^[ \t]*([^#;=\n]+)=(.*)$/gm)])
  return (...synonyms) => {
    const keys = new Set(synonyms.map(keyOf))
    return parameters.findLast(([, name = '']) => keys.has(keyOf(name)))?.[2]?.trim()
  }
}

function sectionList(text: string): [name: string, text: string][] {
  const sections = text.split(/^\s*\[/m).slice(1)
  return sections.map(each => [each.slice(0, each.indexOf(']')).toLowerCase(), each.trim()])
}

/** Samba ignores spaces and letter case in the name of a parameter. */
function keyOf(name: string): string {
  return name.replaceAll(/\s/g, '').toLowerCase()
}
