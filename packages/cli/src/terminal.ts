/**
 * Terminal: a command's output and input. Tests substitute one that records.
 */

import { readSync, writeSync } from 'node:fs'
import { isatty } from 'node:tty'
import { decodeEditedText, encodingOf } from '@ashlar/core'

export interface Terminal {
  /** Standard output is a terminal, on which a line can be redrawn. */
  readonly interactive?: boolean
  /** Prints a line to standard output. */
  out(text: string): void
  /** Prints a line to standard error. */
  err(text: string): void
  /** Text without a newline, for questions. */
  print(text: string): void
  /** The next line of input without its newline; undefined at the end of the input. */
  readLine(): string | undefined
}

/** The terminal of this process. Input is read only on demand. */
export function processTerminal(): Terminal {
  return {
    interactive: isatty(1),
    out: text => write(1, `${text}\n`),
    err: text => write(2, `${text}\n`),
    print: text => write(1, text),
    readLine: () => readStandardLine(),
  }
}

/** Handles short writes, and EAGAIN from a non-blocking pipe. */
function write(fd: number, text: string): void {
  const bytes = Buffer.from(text)
  for (let at = 0; at < bytes.length;) {
    try {
      at += writeSync(fd, bytes, at)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EPIPE') return
      if (code !== 'EAGAIN') throw error
    }
  }
}

/** Reads one byte at a time, so that input after the line is left for the next reader. */
function readStandardLine(): string | undefined {
  const byte = Buffer.alloc(1)
  const bytes: number[] = []
  for (;;) {
    let count: number
    try {
      count = readSync(0, byte)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EAGAIN') continue
      count = 0
    }
    if (count > 0) bytes.push(byte[0] as number)
    if (bytes.length === 0) return undefined
    if (count === 0 || endsLine(bytes))
      return decodeEditedText(Buffer.from(bytes)).replace(/\n$/, '')
  }
}

function endsLine(bytes: readonly number[]): boolean {
  const encoding = encodingOf(bytes)
  if (encoding === 'utf-8') return bytes.at(-1) === 0x0a
  const [low, high] = encoding === 'utf-16le' ? bytes.slice(-2) : bytes.slice(-2).reverse()
  return bytes.length % 2 === 0 && low === 0x0a && high === 0
}

/** Asks a yes/no question as GlusterFS's CLI does; anything but a clear yes is a no. */
export function confirm(terminal: Terminal, question: string): boolean {
  terminal.print(`${question} (y/n) `)
  const line = terminal.readLine()
  if (line === undefined) terminal.print('gluster cli read error\n')
  const word = line?.trim().toLowerCase()
  if (word === 'y' || word === 'yes') return true
  if (word !== 'n' && word !== 'no') terminal.print('Invalid input, please enter y/n\n')
  return false
}
