import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import type { CommandInput } from '../command.ts'
import { alertAdd } from './alerts.ts'

/** Throws the request's body in place of sending it. The last argument is a file with these bytes. */
function add(line: string, bytes: Buffer) {
  const directory = mkdtempSync(`${tmpdir()}/ashlar-alerts-`)
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(`${directory}/file`, bytes)
  const call = (_: string, request: object) => {
    throw new Error(JSON.stringify(request))
  }
  const words = [...line.split(' '), `${directory}/file`]
  return () => alertAdd({ words, api: { call } } as unknown as CommandInput)
}

test('files and lists are read as people write them', () => {
  const mail = 'mail a@example.com;b@example.com, server mail user u password-file'
  const saved = Buffer.from('\uFEFFpäss\r\n', 'utf16le')
  expect(add(mail, saved)).toThrow(/"to":\["a@example.com","b@example.com"\].*"password":"päss"/)
  expect(add(mail, Buffer.from('päss', 'latin1'))).toThrow('Save it as UTF-8')
  expect(add('ntfy https://chat/a ca-file', saved)).toThrow(/"ntfy".*"authority":"päss\\n"/)
})
