/**
 * XML as GlusterFS's CLI prints it: two blanks of indentation, empty elements closed in one tag.
 */

export interface XmlElement {
  readonly name: string
  readonly attributes?: Readonly<Record<string, string>>
  readonly content: string | number | readonly XmlElement[]
  /** Text before the children; such an element stands on one line. */
  readonly lead?: string
}

const ROOT_END = '</cliOutput>'

/** An element; a list of children may hold gaps. */
export function element(
  name: string,
  content: string | number | readonly (XmlElement | undefined)[] = [],
): XmlElement {
  if (typeof content !== 'object') return { name, content }
  return { name, content: content.filter(child => child !== undefined) }
}

/** The XML document of a command's result. */
export function cliOutput(
  result: { ret: number; errno: number; message: string },
  body: readonly (XmlElement | undefined)[] = [],
): string {
  return cliDocument([...resultElements(result), ...body])
}

/** The result elements that every document has. */
export function resultElements(result: {
  ret: number
  errno: number
  message: string
}): XmlElement[] {
  return [
    element('opRet', result.ret),
    element('opErrno', result.errno),
    element('opErrstr', result.message),
  ]
}

/** A document with just these elements. */
export function cliDocument(content: readonly (XmlElement | undefined)[]): string {
  const root = element('cliOutput', content)
  return `<?xml version="1.0" encoding="UTF-8" standalone="yes"?>\n${printElement(root, '')}`
}

export function isDocument(text: string): boolean {
  return text.startsWith('<?xml ') && text.trimEnd().endsWith(ROOT_END)
}

/** Appends the texts that are not empty to the root element of a printed document. */
export function withNotices(document: string, texts: readonly string[]): string {
  const notices = texts.filter(text => text !== '').map(text => element('notice', text))
  if (notices.length === 0) return document
  const at = document.lastIndexOf(ROOT_END)
  const printed = printElement(element('notices', notices), '  ')
  return `${document.slice(0, at)}${printed}\n${document.slice(at)}`
}

/** A file name may have these characters, but XML 1.0 cannot hold them in any form. */
const NOT_IN_XML = /(?![\t\n\r\x7f-\x9f])[\p{Cc}\p{Cs}\ufffe\uffff]/gu

function escapeText(text: string): string {
  const allowed = text.replace(NOT_IN_XML, '\ufffd')
  return allowed
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('\r', '&#13;')
}

function openingTag({ name, attributes }: XmlElement): string {
  const list = Object.entries(attributes ?? {})
    .map(([key, value]) => ` ${key}="${escapeText(value).replaceAll('"', '&quot;')}"`)
    .join('')
  return `${name}${list}`
}

function printElement(node: XmlElement, indent: string): string {
  const { name, content } = node
  if (node.lead !== undefined) return `${indent}${printInline(node)}`
  const opening = openingTag(node)
  if (typeof content !== 'object') {
    const text = escapeText(String(content))
    return `${indent}<${opening}${text === '' ? '/>' : `>${text}</${name}>`}`
  }
  if (content.length === 0) return `${indent}<${opening}/>`
  const children = content.map(child => printElement(child, `${indent}  `)).join('\n')
  return `${indent}<${opening}>\n${children}\n${indent}</${name}>`
}

function printInline(node: XmlElement): string {
  const { content } = node
  const inner =
    typeof content === 'object' ? content.map(printInline).join('') : escapeText(String(content))
  const lead = escapeText(node.lead ?? '')
  return `<${openingTag(node)}>${lead}${inner}</${node.name}>`
}
