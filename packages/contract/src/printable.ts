/** File names in messages, and in the commands that messages suggest. */

/**
 * Escapes control characters, with which a name could forge a line or drive a terminal, and bytes that
 * are not UTF-8, which names hold as lone surrogates. Each byte becomes `\xHH`.
 */
export function printable(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cs}\u2028\u2029]/gu, character =>
    character.isWellFormed()
      ? encodeURIComponent(character).toLowerCase().replaceAll('%', '\\x')
      : `\\x${character.charCodeAt(0).toString(16).slice(-2)}`,
  )
}

/** As one word for a shell, without control characters. */
export function quoted(word: string): string {
  if (printable(word) !== word) return `$'${printable(word.replace(/['\\]/g, '\\$&'))}'`
  return /^[\w.:/@+=-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}
