// Adds up the JSON reports of several vitest runs, which may cover the same files.

const hasRun = test => test.status === 'passed' || test.status === 'failed'

/** The files in which a report has a skipped test. */
export function filesWithSkips(report) {
  const files = report.testResults.filter(file => !file.assertionResults.every(hasRun))
  return [...new Set(files.map(file => file.name))]
}

/** The files that have more tests in a `listing` of vitest than have run in `report`. */
export function incompleteFiles(report, listing) {
  const ran = name =>
    report.testResults
      .filter(file => file.name === name)
      .flatMap(file => file.assertionResults.filter(hasRun))
  return [...Map.groupBy(listing, test => test.file)]
    .filter(([name, tests]) => tests.length > ran(name).length)
    .map(([name]) => name)
}

export class Tally {
  /** By file: the most tests that a report had, the outcomes of those that ran, and the time. */
  #files = new Map()

  add(report) {
    for (const { name, status, assertionResults, startTime, endTime } of report.testResults) {
      const file = this.#files.getOrInsert(name, { tests: 0, outcomes: new Map(), seconds: 0 })
      file.tests = Math.max(file.tests, assertionResults.length)
      file.seconds += (endTime - startTime) / 1000
      const repeats = new Map()
      for (const test of assertionResults) {
        repeats.set(test.fullName, (repeats.get(test.fullName) ?? 0) + 1)
        const key = `${repeats.get(test.fullName)} ${test.fullName}`
        if (hasRun(test) && file.outcomes.get(key) !== 'failed') file.outcomes.set(key, test.status)
      }
      // A file that does not load, or whose hook throws, has no failed test.
      if (status === 'failed' && !assertionResults.some(test => test.status === 'failed'))
        file.broken = true
    }
  }

  /** "N passed, N failed, N skipped". */
  get summary() {
    const counts = { passed: 0, failed: 0, skipped: 0 }
    for (const { tests, outcomes, broken } of this.#files.values()) {
      for (const outcome of outcomes.values()) counts[outcome] += 1
      counts.skipped += Math.max(0, tests - outcomes.size)
      if (broken) counts.failed += 1
    }
    return `${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`
  }

  slowest(count) {
    return [...this.#files]
      .map(([file, { seconds }]) => ({ file, seconds }))
      .toSorted((one, other) => other.seconds - one.seconds)
      .slice(0, count)
  }
}
