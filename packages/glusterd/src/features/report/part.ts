/** Builds one part of a report from its sources, within a size limit and without credentials. */

import type { ReportPart } from '@ashlar/contract'
import type { Redaction } from './redaction.ts'

export interface Source {
  /** The file's path in the part. */
  readonly name: string
  /** Which part to keep of a text that is too long. Default: the beginning. */
  readonly keep?: 'end'
  /** An estimate of its size, if it is known without reading. */
  readonly bytes?: number
  /** It may stop after `bytesMax`. A rejection becomes a note. */
  read(bytesMax: number): Promise<string>
}

export function jsonSource(name: string, value: () => unknown): Source {
  return { name, read: async () => `${JSON.stringify(await value(), null, 2)}\n` }
}

/** Small files stay whole, and the large ones share the rest equally. */
export async function buildPart(
  sources: readonly Source[],
  bytesMax: number,
  redaction: Redaction,
): Promise<ReportPart> {
  const part: ReportPart = { files: [], notes: [] }
  const read = (source: Source, limit: number): Promise<string | undefined> =>
    source.read(limit).then(
      text => redaction.apply(text),
      (error: Error) =>
        void part.notes.push(redaction.apply(`${source.name} is missing: ${error.message}`)),
    )
  const sized = await Promise.all(
    sources.map(async source => {
      if (source.bytes !== undefined) return { source, bytes: source.bytes }
      const text = await read(source, bytesMax)
      return text === undefined ? [] : { source, bytes: Buffer.byteLength(text), text }
    }),
  )
  const queue = sized.flat().sort((a, b) => a.bytes - b.bytes)
  let left = bytesMax
  for (const [position, { source, bytes, text: known }] of queue.entries()) {
    const share = Math.floor(left / (queue.length - position))
    const whole = known ?? (await read(source, share))
    if (whole === undefined) continue
    const isCut = Math.max(bytes, Buffer.byteLength(whole)) > share
    const text = isCut ? cut(whole, share, source) : whole
    if (isCut) part.notes.push(`${source.name} has only its ${source.keep ?? 'beginning'}.`)
    part.files.push({ name: source.name, text })
    left -= Buffer.byteLength(text)
  }
  part.files.sort((a, b) => a.name.localeCompare(b.name))
  return part
}

/** Keeps whole lines, because a part of a secret would not be recognized. */
function cut(text: string, bytesMax: number, { keep }: Source): string {
  const bytes = Buffer.from(text)
  if (keep === undefined)
    return bytes.toString('utf8', 0, bytes.subarray(0, bytesMax).lastIndexOf('\n') + 1)
  const start = bytes.indexOf('\n', Math.max(0, bytes.length - bytesMax))
  return start < 0 ? '' : bytes.toString('utf8', start + 1)
}
