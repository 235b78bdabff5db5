/**
 * Section: a typed part of the definition that belongs to one management feature, such as the API's
 * tokens. The store treats it as JSON text, so a server preserves the sections it does not know.
 */

import type { z } from 'zod'
import { StoreError } from '../../system/files.ts'
import type { Definition } from './definition.ts'

export class Section<T> {
  readonly #name: string
  readonly #schema: z.ZodType<T>
  readonly #empty: T
  #parsed: { readonly text: string; readonly value: T } | undefined

  constructor(name: string, schema: z.ZodType<T>, empty: T) {
    this.#name = name
    this.#schema = schema
    this.#empty = empty
  }

  /** The caller must not modify the value. Throws StoreError for a damaged record. */
  read(definition: Definition): T {
    const text = definition.sections.get(this.#name)
    if (text === undefined) return this.#empty
    if (this.#parsed?.text !== text) {
      this.#parsed = { text, value: parseSection(this.#name, this.#schema, text) }
    }
    return this.#parsed.value
  }

  write(definition: Definition, value: T): Definition {
    const sections = new Map(definition.sections).set(this.#name, JSON.stringify(value))
    return { ...definition, sections }
  }
}

/** Sections of one kind, named `KIND.KEY`, for state that would outgrow one record. */
export class SectionGroup<T> {
  readonly #prefix: string
  readonly #schema: z.ZodType<T>
  #sections: Definition['sections'] | undefined
  /** The values of those sections, by their text. */
  #parsed = new Map<string, T>()

  constructor(kind: string, schema: z.ZodType<T>) {
    this.#prefix = `${kind}.`
    this.#schema = schema
  }

  /** An unchanged value keeps its identity. Throws StoreError for a damaged record. */
  read({ sections }: Definition): T[] {
    if (sections !== this.#sections) {
      const own = [...sections].filter(([name]) => name.startsWith(this.#prefix))
      this.#parsed = new Map(
        own.map(([name, text]) => [
          text,
          this.#parsed.get(text) ?? parseSection(name, this.#schema, text),
        ]),
      )
      this.#sections = sections
    }
    return [...this.#parsed.values()]
  }

  /** The value must contain its key. Undefined deletes the section. */
  write(definition: Definition, key: string, value: T | undefined): Definition {
    const sections = new Map(definition.sections)
    if (value === undefined) sections.delete(this.#prefix + key)
    else sections.set(this.#prefix + key, JSON.stringify(value))
    return { ...definition, sections }
  }
}

function parseSection<T>(name: string, schema: z.ZodType<T>, text: string): T {
  try {
    return schema.parse(JSON.parse(text))
  } catch (error) {
    throw new StoreError(`the pool's record 'sections/${name}' is damaged`, { cause: error })
  }
}
