/** The parameters of an operation's path. It imports no schema, so that the console can bundle it. */

const PARAMETER = /:(\w+)|\*/g

export type PathParameter<Path extends string> =
  Path extends `${string}:${infer Name}/${infer Rest}`
    ? Name | PathParameter<Rest>
    : Path extends `${string}:${infer Name}`
      ? Name
      : Path extends `${string}*`
        ? '*'
        : never

export function pathParameters(path: string): string[] {
  return [...path.matchAll(PARAMETER)].map(([whole, name]) => name ?? whole)
}

/** Fills in the URL-encoded parameters, and appends the members of `query` that are defined. */
export function requestUrl(path: string, input: object = {}): string {
  const { query = {}, ...values } = input as { query?: object } & Record<string, unknown>
  const filled = path.replace(PARAMETER, (whole, name?: string) =>
    encodeURIComponent(values[name ?? whole] as string),
  )
  const pairs = Object.entries(query).filter(([, value]) => value !== undefined)
  return pairs.length === 0 ? filled : `${filled}?${new URLSearchParams(pairs).toString()}`
}
