import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { Member } from './cluster.ts'
import { type Candidate, nextVoterStep, VOTER_DOWN_MS_MAX, voterCount } from './voters.ts'

function member(server: string, more: Partial<Member> = {}): Member {
  return { id: server, server, peerUrls: [], clientUrl: '', learner: false, leader: false, ...more }
}

const up = (...names: string[]) => names.map(uuid => ({ uuid, downMs: 0 }))

/** Applies steps as etcd would, and returns the final voters. */
function converge(initial: Member[], candidates: Candidate[]) {
  let members = initial
  for (let steps = 0; steps < 50; steps++) {
    const step = nextVoterStep(members, candidates)
    if (step === undefined) return members.map(({ server }) => server as string).toSorted()
    if (step.kind === 'add') members = [...members, member(step.server, { learner: true })]
    else if (step.kind === 'move-leadership') {
      members = members.map(each => ({ ...each, leader: each === step.target }))
    } else if (step.kind === 'promote') members = members.map(each => ({ ...each, learner: false }))
    else {
      expect(step.member.leader).toBe(false)
      members = members.filter(each => each !== step.member)
    }
  }
  throw new Error('the voters do not settle')
}

it('reaches an odd number of voters from any start, and never removes the leader', async () => {
  const names = 'abcdefgh'.split('')
  const some = (maxLength: number) => fc.shuffledSubarray(names, { minLength: 1, maxLength })
  await fc.assert(
    fc.property(some(5), some(8), (voters, servers) => {
      const initial = voters.map((server, n) => member(server, { leader: n === 0 }))
      const result = converge(initial, up(...servers))
      expect(result).toHaveLength(voterCount(servers.length))
      expect(servers).toEqual(expect.arrayContaining(result))
    }),
    { seed: 1 },
  )
})

it('does not grow while too few servers are up to finish', () => {
  const candidates = [...up('a', 'b'), { uuid: 'c', downMs: 1 }]
  expect(converge([member('a', { leader: true })], candidates)).toEqual(['a'])
})

it('replaces a dead voter after ten minutes, and only if there is a spare', () => {
  const voters = [member('a', { leader: true }), member('b'), member('c')]
  const down = (downMs: number) => ({ uuid: 'c', downMs })
  expect(converge(voters, [...up('a', 'b', 'd'), down(60_000)])).toEqual(['a', 'b', 'c'])
  expect(converge(voters, [...up('a', 'b'), down(VOTER_DOWN_MS_MAX)])).toEqual(['a', 'b', 'c'])
  expect(converge(voters, [...up('a', 'b', 'd'), down(VOTER_DOWN_MS_MAX)])).toEqual(['a', 'b', 'd'])
})
