/**
 * PendingCalls: a connection's calls that have no reply yet, oldest first. The list is intrusive,
 * because every call is added and removed while it is rarely iterated.
 */

/** What can be on such a list. The links are the list's. */
export interface Linked<T> {
  previous: T | undefined
  next: T | undefined
}

export class PendingCalls<T extends Linked<T>> {
  #first: T | undefined
  #last: T | undefined

  add(call: T): void {
    const last = this.#last
    call.previous = last
    if (last === undefined) this.#first = call
    else last.next = call
    this.#last = call
  }

  /** The call must be on the list. */
  remove(call: T): void {
    const { previous, next } = call
    if (previous === undefined) this.#first = next
    else previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
    call.previous = undefined
    call.next = undefined
  }

  /** The list must not change during iteration. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (let call = this.#first; call !== undefined; call = call.next) yield call
  }
}
