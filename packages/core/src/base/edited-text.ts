/** Decodes a file that a person has written, as the editors and shells of any system save it. */

/** By the byte order mark, or else by the NUL in a first character that is ASCII. */
export function encodingOf([first, second]: Iterable<number>): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le'
  return (first === 0xfe && second === 0xff) || first === 0 ? 'utf-16be' : 'utf-8'
}

/**
 * The text without a byte order mark, and with LF as its line end. Invalid bytes become U+FFFD, because
 * they are harmless in a comment. For a secret, check `isMisdecoded`.
 */
export function decodeEditedText(bytes: Uint8Array): string {
  const text = new TextDecoder(encodingOf(bytes)).decode(bytes)
  // In a file that has LF, a lone CR belongs to a value, and must not split its line.
  return text.replaceAll(text.includes('\n') ? '\r\n' : '\r', '\n')
}

/** True for text from a file that was neither UTF-8 nor UTF-16. */
export function isMisdecoded(text: string): boolean {
  return text.includes('\uFFFD') || text.includes('\0')
}

/** For a message that quotes pasted text: writes a character that has no glyph as `<U+200B>`. */
export function withVisibleCharacters(text: string): string {
  return text.replace(/(?! )[\p{Cc}\p{Cf}\p{Z}]/gu, character => {
    const code = (character.codePointAt(0) as number).toString(16).toUpperCase()
    return `<U+${code.padStart(4, '0')}>`
  })
}
