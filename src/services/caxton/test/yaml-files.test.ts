import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import type { GivenAgent } from '../agents/deploy.js'
import { readApp } from '../cli/app-files.js'
import { readConfigFile } from '../config/config.js'
import { folderWith } from './support/files.js'

function captureWarnings(t: ExecutionContext): string[] {
  const warnings: string[] = []
  const { error } = console
  console.error = (line: string) => warnings.push(line.replace(/^warning: .*?\.yaml: /, ''))
  t.teardown(() => {
    console.error = error
  })
  return warnings
}

const read = (t: ExecutionContext, text: string | Buffer): Promise<GivenAgent[]> =>
  readApp(folderWith(t, { 'app.yaml': text, 'a.js': 'export default () => 1' }))
const withValue = (value: string): string =>
  `agents:\n  a:\n    file: a.js\n    env:\n      X: ${value}\n`

test.serial(
  'a value that YAML changes stays as earlier releases read it, with a warning',
  async (t) => {
    const warnings = captureWarnings(t)
    const changes = [
      ['01234', '1234'],
      ['1.10', '1.1'],
      ['+4930123', '4930123'],
      ['1234567890123456789', '1234567890123456800'],
      ['12e3', '12000'],
      ['0x1F', '31'],
      ['True', 'true'],
      ['~', 'null'],
      ['', 'null'],
      ['#fff', 'null'],
      ['[a, b]', 'a,b'],
      ['{"a": 1}', '[object Object]'],
    ] as const
    for (const [written, X] of changes) {
      t.like(await read(t, withValue(written)), [{ env: { X } }])

      const [warning = '', ...others] = warnings.splice(0)
      t.true(warning.startsWith('agents.a.env.X is '), written)
      t.true(warning.endsWith(`read as "${X}"; put it in quotes`), warning)
      t.deepEqual(others, [])
    }
  },
)

test.serial('a value that arrives as written gets no warning', async (t) => {
  const warnings = captureWarnings(t)
  for (const X of ['8080', '1.5', 'true', 'no', '2030-03-01', '12:30'])
    t.like(await read(t, withValue(X)), [{ env: { X } }])
  t.like(await read(t, `${withValue('"01"')}    limits: { turnMs: 1e3 }\n`), [{ env: { X: '01' } }])

  t.deepEqual(warnings, [])
})

test.serial('a changed key, tag or secret is named, and the secret is not shown', async (t) => {
  const warnings = captureWarnings(t)
  await read(
    t,
    'agents:\n  007:\n    file: a.js\n    secrets: { h: { pin: 0042, word: !sesame } }\n',
  )

  t.deepEqual(warnings, [
    'line 4: a word that begins with ! is a YAML tag, and is dropped; put the value in quotes',
    'the key 007 is read as 7; put it in quotes',
    'agents.7.secrets.h.pin is not read as it is written; put it in quotes',
  ])
})

test.serial('merge keys work at every level of an app, and own keys win', async (t) => {
  const warnings = captureWarnings(t)
  const text = `x-base: &base { file: a.js, env: &env { DRY_RUN: yes, ZIP: 01234 } }
agents:
  a: *base
  b: { <<: *base, env: { ZIP: '9', <<: [*env, { MORE: 1 }] } }`

  const agents = await read(t, text)

  t.deepEqual(
    agents.map(({ env }) => env),
    [
      { DRY_RUN: 'yes', ZIP: '1234' },
      { DRY_RUN: 'yes', ZIP: '9', MORE: '1' },
    ],
  )
  t.deepEqual(warnings, [
    'agents.a.env.ZIP is written as 01234, and is read as "1234"; put it in quotes',
  ])
})

test.serial(
  'UTF-16 is read, other encodings get a warning, and a syntax error names its file',
  async (t) => {
    const warnings = captureWarnings(t)
    t.like(await read(t, Buffer.from(`\uFEFF${withValue('Köln')}`, 'utf16le')), [
      { env: { X: 'Köln' } },
    ])
    await read(t, Buffer.from(withValue('Köln'), 'latin1'))

    t.deepEqual(warnings, [
      'agents.a.env.X has characters that are not UTF-8; save the file as UTF-8',
    ])
    for (const value of ['a: b', '*missing', '{ <<: 1 }'])
      await t.throwsAsync(read(t, withValue(value)), { message: /app\.yaml is not valid YAML/ })
  },
)

test.serial('the configuration has merge keys and the same warnings', (t) => {
  const warnings = captureWarnings(t)
  const text = 'node:\n  <<: { workers: ${WORKERS}, data_dir: ${DIR} }\n  id: 01\napi:\n  listen:\n'
  const file = path.join(folderWith(t, { 'config.yaml': text }), 'config.yaml')

  const settings = readConfigFile(file, { WORKERS: '02', DIR: '007' })

  t.deepEqual(settings, { 'node.workers': 2, 'node.data_dir': '007', 'node.id': '1' })
  t.deepEqual(warnings, ['node.id is not read as it is written; put it in quotes'])
})
