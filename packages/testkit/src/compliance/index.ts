/** The compliance suite: the behaviour of every fop at the top of any client graph. */

import type { FopName } from '@ashlar/core'
import { good, type TestVolume } from '../test-volume.ts'
import { ATTRIBUTE_CASES } from './attributes.ts'
import { DATA_CASES } from './data.ts'
import { ENTRY_CASES } from './entries.ts'
import { LOCK_CASES } from './locks.ts'
import { Subject } from './subject.ts'

export interface ComplianceTest {
  readonly title: string
  /** The fops that the test verifies. */
  readonly fops: readonly FopName[]
  readonly run: () => Promise<void>
}

/**
 * Returns the tests of the suite, for the caller to register. `volume` returns a started graph when
 * a test runs. The tests can share one graph: each works in a directory of its own.
 */
export function fopsCompliance(volume: () => TestVolume): ComplianceTest[] {
  return [...ENTRY_CASES, ...DATA_CASES, ...ATTRIBUTE_CASES, ...LOCK_CASES].map((each, index) => ({
    title: `${each.fops.join(', ')}: ${each.title}`,
    fops: each.fops,
    async run() {
      const subject = new Subject(volume(), `/compliance-${index}`)
      good(await subject.volume.mkdir(subject.at()))
      try {
        await each.run(subject)
      } finally {
        subject.close()
      }
    },
  }))
}
