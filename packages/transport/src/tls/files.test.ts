import { createPrivateKey, generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { readBlocks } from './files.ts'

test('an indented PEM file with CRLF is read', () => {
  const directory = mkdtempSync(`${tmpdir()}/ashlar-pem-`)
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const { privateKey } = generateKeyPairSync('ed25519')
  const pem = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
  writeFileSync(`${directory}/key`, `key: |\n${pem}`.replaceAll('\n', '\r\n \t'))
  const [block] = readBlocks(`${directory}/key`, 'PRIVATE KEY')
  expect(createPrivateKey(block).equals(privateKey)).toBe(true)
})
