import { expect, test } from 'vitest'
import { statusElement } from './commands/status-xml.ts'
import { cliDocument, element } from './xml.ts'

test('characters that XML cannot hold are replaced, and a carriage return survives', () => {
  expect(cliDocument([element('a', '\u0007\uffff\ufffe\udc80 \r\u{1f600}')])).toContain(
    '<a>\ufffd\ufffd\ufffd\ufffd &#13;\u{1f600}</a>',
  )
})

test.each([
  ['detail', '<sizeTotal>0</sizeTotal>'],
  ['clients', '<clientCount>0</clientCount>'],
] as const)(
  'in the status type %s, the brick of a server that is down has all children',
  (type, child) => {
    const brick = { host: 'a', path: '/b', peer: 'c', online: false, port: null, pid: null }
    const words = { volume: 'v', brick: undefined, daemon: undefined, type }
    expect(
      cliDocument([statusElement({ volume: 'v', bricks: [brick], daemons: [] }, words)]),
    ).toContain(child)
  },
)
