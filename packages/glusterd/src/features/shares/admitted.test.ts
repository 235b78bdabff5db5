import { shareName } from '@ashlar/contract'
import { expect, test } from 'vitest'
import { parseHosts, parseUsers, unknownUserNotices } from './admitted.ts'

const resolve = async (name: string) =>
  name === 'web1.example.test' ? ['192.0.2.7', 'fd00::7'] : []

test.each([
  [' 192.0.2.1, fd00::/64 192.0.2.1,', ['192.0.2.1', 'fd00::/64']],
  ['192.0.2.', ['192.0.2.0/24']],
  ['10.1.*', ['10.1.0.0/16']],
  ['10.*.*.*', ['10.0.0.0/8']],
  ['192.0.2.0/255.255.254.0', ['192.0.2.0/23']],
  ['*', ['0.0.0.0/0', '::/0']],
  ['web1.example.test', ['192.0.2.7', 'fd00::7']],
])('the hosts %j are %j', async (text, hosts) => {
  expect((await parseHosts([text], resolve)).hosts).toEqual(hosts)
})

test.each([
  '192.0.2.300',
  '192.0.2',
  '300.*',
  '192.0.2.0/33',
  '192.0.2.0/255.0.255.0',
  '0.0.0.0',
  '::',
  '*.example.test',
  'fe80::1%eth0',
  '192.0.2.1;}',
  'unknown.example.test',
])('the refusal of the host %s quotes it', async text => {
  await expect(parseHosts(['192.0.2.1', text], resolve)).rejects.toThrow(`'${text}' `)
})

test('the limit applies to the hosts within one entry', async () => {
  const entry = Array.from({ length: 65 }, (_, n) => `192.0.2.${n}`).join(' ')
  await expect(parseHosts([entry], resolve)).rejects.toThrow('at most 64')
})

test.each([
  [' ann, bob,', ['ann', 'bob']],
  ['@domain users', ['@domain users']],
  ['ann @"domain users" "+local staff"', ['ann', '@domain users', '+local staff']],
  [
    "ann@example.test,EXAMPLE\\josé,o'brien,pc1$",
    ['ann@example.test', 'EXAMPLE\\josé', "o'brien", 'pc1$'],
  ],
])('the users %j are %j', (text, users) => {
  expect(parseUsers([text])).toEqual(users)
})

test.each(['a"b', 'a\n[x]', '%U', 'a\\', 'a;b', '-a', '""'])('the user %j is refused', text => {
  expect(() => parseUsers([text])).toThrow('must be USER')
})

test('only unknown users and groups cause a notice', async () => {
  expect(await unknownUserNotices(['root', 'Root', '@root', 'root bin', '@no-such'])).toEqual([
    expect.stringMatching(/user 'root bin'.*commas/),
    expect.stringContaining("group '@no-such'"),
  ])
})

test('the hosts, users and names that 0.3.0 accepted keep their meaning', async () => {
  const hosts = ['192.0.2.1', '0.0.0.0/0', '192.0.2.9/32', 'FD00::1', '::1', '::/0', 'fd00::1/128']
  expect((await parseHosts(hosts, resolve)).hosts).toEqual(hosts)

  let texts = ['']
  for (let length = 0; length < 5; length++)
    texts = ['', ...texts.flatMap(text => 'a1_.-@\\ $'.split('').map(last => text + last))]
  const users = texts.filter(text => /^@?([\w.-]+\\)?\w([\w. -]*[\w$])?$/.test(text))
  expect(users.flatMap(user => parseUsers([user]))).toEqual(users)
  const names = [...texts, 'n'.repeat(80)].filter(text => /^\w[\w.-]{0,79}$/.test(text))
  expect(names.map(name => shareName.parse(name))).toEqual(names)
})
