/**
 * Section: a typed part of the definition that belongs to one management feature, such as the API's
 * tokens. The store treats it as JSON text, so a server preserves the sections it does not know.
 */

import type { z } from 'zod'
import { StoreError } from '../../system/files.ts'
import { type Definition, withFormat } from './definition.ts'
import { Format } from './format.ts'

export class Section<T> {
  readonly #name: string
  readonly #schema: z.ZodType<T>
  readonly #empty: T
  readonly #format: number | ((value: T) => number)
  #parsed: { readonly text: string; readonly value: T } | undefined

  /** `format` keeps the section out of a pool in which a server would ignore it. */
  constructor(
    name: string,
    schema: z.ZodType<T>,
    empty: T,
    format: number | ((value: T) => number) = Format.SECTIONS,
  ) {
    this.#format = format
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
    const format = typeof this.#format === 'number' ? this.#format : this.#format(value)
    return withFormat({ ...definition, sections }, format)
  }
}

/** Sections of one kind, named `KIND.KEY`, for state that would outgrow one record. */
export class SectionGroup<T> {
  readonly #prefix: string
  readonly #schema: z.ZodType<T>
  readonly #format: number
  #sections: Definition['sections'] | undefined
  /** The values of those sections, by their text. */
  #parsed = new Map<string, T>()

  constructor(kind: string, schema: z.ZodType<T>, format: number) {
    this.#prefix = `${kind}.`
    this.#schema = schema
    this.#format = format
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
    return withFormat({ ...definition, sections }, this.#format)
  }
}

function parseSection<T>(name: string, schema: z.ZodType<T>, text: string): T {
  try {
    return schema.parse(JSON.parse(text))
  } catch (error) {
    throw new StoreError(`the pool's record 'sections/${name}' is damaged`, { cause: error })
  }
}
