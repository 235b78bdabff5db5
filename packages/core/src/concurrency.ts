/** A concurrency limiter for a list of items. */

/** Calls `work` for each item, at most `limit` at a time. */
export async function forEachConcurrently<T>(
  items: readonly T[],
  limit: number,
  work: (item: T, position: number) => Promise<void>,
): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < items.length) {
      const position = next++
      await work(items[position] as T, position)
    }
  }
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, worker))
}
