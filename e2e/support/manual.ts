/** Reads the manual for the tests that follow it. */

import { readFileSync } from 'node:fs'

/** `PAGE`, or `PAGE#HEADING` for one section with its subsections. */
export function manualText(place: string): string {
  const [page, heading] = place.split('#')
  const text = readFileSync(new URL(`../../docs/${page}.md`, import.meta.url), 'utf8')
  const section = text.split(/^## /m).find(each => each.startsWith(`${heading}\n`))
  if (heading !== undefined && section === undefined) throw new Error(`the manual has no ${place}`)
  return section ?? text
}

export function blocksOf(place: string, language: string): string[] {
  const fence = new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\`$`, 'gm')
  return [...manualText(place).matchAll(fence)].map(match => match[1] as string)
}
