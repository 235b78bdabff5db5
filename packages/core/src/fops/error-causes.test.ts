import { expect, test } from 'vitest'
import { Errno } from '../base/errno.ts'
import { causeOf, isDiskError, isOutcomeUnknown } from './error-causes.ts'
import { failure, FOP_NAMES } from './fops.ts'

test.each(['EIO', 'ENOLINK', 'EREMOTEIO', 'EILSEQ', 'ETIMEDOUT', 'ENODEV', 'EUCLEAN', 'EBADMSG'])(
  '%s is the fault of a disk in every fop',
  name => expect(FOP_NAMES.filter(fop => causeOf(fop, Errno[name]) !== 'disk')).toEqual([]),
)

test('ENODATA describes the request only where it can mean a missing xattr', () => {
  const fops = FOP_NAMES.filter(fop => causeOf(fop, Errno.ENODATA) === 'request')
  expect(fops.filter(fop => !/(get|set|remove)xattr$/.test(fop))).toEqual(['lookup'])
  expect(isOutcomeUnknown('rename', failure(Errno.ENODATA))).toBe(true)
  expect(isOutcomeUnknown('removexattr', failure(Errno.ENODATA))).toBe(false)
})

test('a scrub takes an errno without a name for a bad sector, but not a shortage of memory', () => {
  expect([-200, -Errno.ENOMEM, -Errno.EINVAL, 200].map(each => isDiskError('readv', each))).toEqual(
    [true, false, false, false],
  )
})
