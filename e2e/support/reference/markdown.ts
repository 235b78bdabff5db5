/** Markdown building blocks of the generated reference pages. */

const NOTICE = 'Generated from the source by `npm run docs`. Do not edit this page.'

export function page(title: string, ...blocks: readonly string[]): string {
  return `${[`# ${title}`, NOTICE, ...blocks].join('\n\n')}\n`
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map(cell => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`
  return [head, head.map(() => '---'), ...rows].map(line).join('\n')
}

export function code(text: string): string {
  return text === '' ? '' : `\`${text}\``
}

export function fenced(text: string): string {
  return `\`\`\`text\n${text.trim()}\n\`\`\``
}
