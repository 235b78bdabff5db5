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
  readonly #format: number
  #parsed: { readonly text: string; readonly value: T } | undefined

  /** `format` keeps the section out of a pool in which a server would ignore it. */
  constructor(name: string, schema: z.ZodType<T>, empty: T, format: number = Format.SECTIONS) {
    this.#format = format
    this.#name = name
    this.#schema = schema
    this.#empty = empty
  }

  /** The caller must not modify the value. Throws StoreError for a damaged record. */
  read(definition: Definition): T {
    const text = definition.sections.get(this.#name)
    if (text === undefined) return this.#empty
    try {
      if (this.#parsed?.text !== text) {
        this.#parsed = { text, value: this.#schema.parse(JSON.parse(text)) }
      }
      return this.#parsed.value
    } catch (error) {
      throw new StoreError(`the pool's record 'sections/${this.#name}' is damaged`, {
        cause: error,
      })
    }
  }

  write(definition: Definition, value: T): Definition {
    const sections = new Map(definition.sections).set(this.#name, JSON.stringify(value))
    return withFormat({ ...definition, sections }, this.#format)
  }
}
