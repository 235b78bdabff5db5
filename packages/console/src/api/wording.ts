/**
 * Rewords glusterd's refusals for a form. They name the fields of the API and the arguments of the
 * CLI, and many must keep GlusterFS's text.
 */

/** The labels of a form's controls, by the API's field. */
export type Labels = ReadonlyMap<string, string>

const REWORDINGS: readonly (readonly [RegExp, string])[] = [
  [
    /^Failed to get trusted\.gfid attribute on path (.*)\. Reason : No such file.*/s,
    'The volume has no directory $1.',
  ],
  [
    /^Failed to get trusted\.gfid attribute on path (.*)\. Reason : (.*)/s,
    '$1 cannot be limited: $2.',
  ],
  [/Host (\S+) is not in 'Peer in Cluster' state/, '$1 is not a server of this pool.'],
  [
    /^Invalid snap-max-hard-limit \d+\. .* (\d+)$/,
    'The limit must be at most that of the pool, $1.',
  ],
  [/raise snap-max-hard-limit/, 'raise the limit'],
  [/with 'gluster storage add [^']*'/, 'on the Servers page'],
  [/ or more subvolumes\.$/, ' or a distributed type.'],
  [/each subvolume needs (\d+)/, 'enter them in groups of $1.'],
  [/^A volume of type \S+ has one subvolume, not \d+/, 'These are too many bricks for this type.'],
  [
    /^A volume of type \S+ has two or more subvolumes.*/,
    'This type needs at least twice the bricks.',
  ],
  [/Use force option to remove the offline brick/, 'Start it first.'],
  [/ \(you can use 'force'[^)]*\)/, '.'],
  [/use 'force' option as migration (is in progress|has failed)/, 'The drain $1.'],
  [
    /'remove-brick \.\.\. status' gives the reasons.*/s,
    'The job lists the reasons, and can retry.',
  ],
  [/use 'force' in place of 'commit'/, 'call the drain off'],
  [/use 'commit force' if/, 'choose “Replace and heal” if'],
  [/start it with force/, 'start it again with “Force”'],
  [/Activate it with force/, 'Activate it'],
  [/To reset use 'force'\./, 'Change it on the tab of its feature.'],
  [/If the peer is in not recoverable state .*/s, 'Move, replace or drain them first.'],
]

/** Each matches advice from its conjunction to the end of its sentence. */
const OVERRIDES = {
  force:
    /(,? or |Or |)\b(?:[Uu]se|add) (?:the )?'?force'?(?: option| at the end of the command)?([^.]*\.?)/g,
  acceptDataLoss: /(To go on and lose that data, )add --accept-data-loss(\.)/g,
}

export function reworded(message: string, labels: Labels = new Map()): string {
  let text = REWORDINGS.reduce((each, [pattern, words]) => each.replace(pattern, words), message)
  for (const [field, pattern] of Object.entries(OVERRIDES)) {
    const label = labels.get(field)
    text = text.replace(pattern, (_advice, lead: string, rest: string, at: number, all: string) => {
      if (label === undefined) return /^,? or/.test(lead) ? '.' : ''
      const verb = /(^|[.\n]\s*)$/.test(all.slice(0, at) + lead) ? 'Select' : 'select'
      return `${lead}${verb} “${label}”${rest}`
    })
  }
  return text
    .replace(/(?<=^|\. )Invalid (\w+): (it )?/g, (_prefix, field: string, it?: string) => {
      const label = labels.get(field)
      if (it !== undefined) return `${label ?? 'A value'} `
      return label === undefined ? '' : `${label}: `
    })
    .replace(/The field (\w+) is missing/g, (_all, field: string) => {
      return `${labels.get(field) ?? 'A value'} is missing`
    })
    .trim()
}
