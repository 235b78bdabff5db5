/**
 * XmlTerminal: the output of one command with `--xml`. Programs such as Salt merge both streams and
 * parse the result, so all other text becomes part of the document. Without a document the text is
 * printed as it is, as GlusterFS prints a usage error.
 */

import type { Terminal } from './terminal.ts'
import { isDocument, withNotices } from './xml.ts'

interface Line {
  readonly stream: 'out' | 'err'
  readonly text: string
}

export class XmlTerminal implements Terminal, Disposable {
  readonly #terminal: Terminal
  readonly #lines: Line[] = []

  constructor(terminal: Terminal) {
    this.#terminal = terminal
  }

  out(text: string): void {
    this.#lines.push({ stream: 'out', text })
  }

  err(text: string): void {
    this.#lines.push({ stream: 'err', text })
  }

  /** A question cannot wait for the end of the command, and neither can the text before it. */
  print(text: string): void {
    this.#flush()
    this.#terminal.print(text)
  }

  readLine(): string | undefined {
    return this.#terminal.readLine()
  }

  [Symbol.dispose](): void {
    this.#flush()
  }

  #flush(): void {
    const lines = this.#lines.splice(0)
    const documents = lines.filter(({ stream, text }) => stream === 'out' && isDocument(text))
    const notices = lines.filter(line => !documents.includes(line)).map(({ text }) => text.trim())
    const last = documents.at(-1)
    for (const line of last === undefined ? lines : documents)
      this.#terminal[line.stream](line === last ? withNotices(line.text, notices) : line.text)
  }
}
