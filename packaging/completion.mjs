// Generates the bash completion of `gluster` and `ashlar` from their grammars.
import { TYPES } from '../packages/cli/dist/ashlar/demo/types.js'
import { GRAMMAR } from '../packages/cli/dist/table.js'

const VOLUMES = '$(timeout 2 gluster volume list 2>/dev/null | grep -v " ")'

/** Maps each prefix of a command to the words that can follow it. */
function continuations() {
  const next = new Map()
  const add = (prefix, word) => next.set(prefix, new Set(next.get(prefix)).add(word))
  for (const { words, pattern } of GRAMMAR.filter(row => row.run !== undefined)) {
    const fixed = words.split(' ')
    fixed.forEach((word, i) => add(fixed.slice(0, i).join(' '), word))
    if (/^\W*(all\W+)?<VOLNAME>/.test(pattern.slice(words.length))) add(words, VOLUMES)
  }
  return next
}

export function bashCompletion() {
  const cases = [...continuations()].map(
    ([prefix, words]) => `    '${prefix}') choices="${[...words].join(' ')}" ;;`,
  )
  return `# bash completion for gluster and ashlar

_gluster() {
  local line=\${COMP_LINE:0:COMP_POINT} word choices= typed=() all
  read -ra all <<< "\${line% *}"
  for word in "\${all[@]:1}"; do [[ $word == --* ]] || typed+=("$word"); done
  case "\${typed[*]}" in
${cases.join('\n')}
  esac
  mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$2")
}
complete -o default -F _gluster gluster

_ashlar() {
  local choices=
  case "\${COMP_WORDS[1]}/$3" in
    demo/--type) choices='${[...TYPES.keys()].join(' ')}' ;;
    demo/*) choices='--servers --type' ;;
    doctor/*) choices='--json --port' ;;
    *) choices='csi demo doctor remount --help --version' ;;
  esac
  mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$2")
}
complete -o default -F _ashlar ashlar
`
}
