import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import { durationMs, resolveConfig } from '../config/config.js'
import { electionOptions } from '../config/elections.js'
import { settings } from '../config/settings.js'
import type { SettingName } from '../config/settings.js'

const folder = mkdtempSync(path.join(tmpdir(), 'caxton-config-'))
let count = 0
test.after.always(() => rmSync(folder, { recursive: true }))

function fileOf(text: string): string {
  count += 1
  const file = path.join(folder, `config-${count}.yaml`)
  writeFileSync(file, text)
  return file
}

const runbookFile = `
coordination:
  cluster:
    bind_addr: 0.0.0.0:7946
    bootstrap_expect: 3
    gossip_interval: 100ms
security:
  cluster:
    mtls:
      enabled: true
      ca_cert: \${CERTS}/ca.crt
`

test('a file stands above the defaults, a flag above the file, and variables are replaced', (t) => {
  const { values, sources } = resolveConfig(
    fileOf(runbookFile),
    { 'node.id': 'node-7' },
    { CERTS: '/etc/caxton/certs' },
  )

  t.is(values['coordination.cluster.bootstrap_expect'], 3)
  t.is(values['coordination.cluster.gossip_interval'], 100)
  t.is(values['security.cluster.mtls.ca_cert'], '/etc/caxton/certs/ca.crt')
  t.is(values['api.listen'], '0.0.0.0:8080')
  t.is(values['node.id'], 'node-7')
  t.deepEqual(
    [sources['node.id'], sources['api.listen'], sources['coordination.cluster.bind_addr']],
    ['flag', 'default', 'file'],
  )
})

const substituted: readonly [text: string, value: string, key: SettingName, wanted: unknown][] = [
  ['# key: ${UNSET}\nnode: { id: a } # ${UNSET}', '', 'node.id', 'a'],
  ['hooks:\n  restart: ${V}', 'echo "a: b" # c', 'hooks.restart', 'echo "a: b" # c'],
  ['hooks: { restart: "${V}" }', 'a"\\n\n$& ${V}', 'hooks.restart', 'a"\\n\n$& ${V}'],
  ['node: { id: node-${V}, workers: 1 }', '7', 'node.id', 'node-7'],
  ['node: { id: ${UNSET:-a} }', '', 'node.id', 'a'],
  ['node: { workers: ${V:-3} }', '', 'node.workers', 3],
  ['node:\n  workers: ${V}', '4', 'node.workers', 4],
  ['node: ${V}', '{ workers: 5 }', 'node.workers', 5],
  ['security.cluster.mtls.enabled: ${V}', 'true', 'security.cluster.mtls.enabled', true],
  ['security.api.keys: ${V}', '[a, b]', 'security.api.keys', ['a', 'b']],
  ['security.api.keys: [${V}, c]', 'a, b', 'security.api.keys', ['a', 'b', 'c']],
  ['security.api.keys: [${V}]', '', 'security.api.keys', []],
  ['security.api.keys: ["${V}"]', 'a, b', 'security.api.keys', ['a, b']],
  ['security.api.keys:\n  - ${V}', '0123 #x', 'security.api.keys', ['0123 #x']],
  ['node:\n  id: a\n${V}', '  workers: 6', 'node.workers', 6],
  [
    'coordination.cluster.members:\n  ${V}: { api: ${V}:1 }',
    'a',
    'coordination.cluster.members',
    { a: { api: 'a:1' } },
  ],
]
for (const [text, value, key, wanted] of substituted) {
  test(`${JSON.stringify(text)} with V=${JSON.stringify(value)}`, (t) => {
    const { values } = resolveConfig(fileOf(text), {}, { V: value })

    t.deepEqual(values[key], wanted)
  })
}

const refused: readonly { text: string; message: RegExp }[] = [
  {
    text: 'coordination: { cluster: { bind_adr: x } }',
    message: /no setting .*did you mean .*bind_addr/,
  },
  { text: 'coordination: { cluster: { bootstrap_expect: three } }', message: /must be a number/ },
  { text: 'coordination: { cluster: { probe_interval: soon } }', message: /must be a duration/ },
  { text: 'coordination: { cluster: { probe_interval: "60" } }', message: /must be a duration/ },
  { text: 'coordination.cluster.election_timeout: 3', message: /from 200ms to 5s/ },
  { text: 'coordination.cluster.election_timeout: 1m', message: /from 200ms to 5s/ },
  { text: 'node: { id: [', message: /is not valid YAML/ },
  { text: 'node: { bind_addr: x }', message: /did you mean coordination.cluster.bind_addr/ },
  { text: 'node: { id: "${NOBODY_SET_THIS}" }', message: /not set in the environment/ },
]
for (const { text, message } of refused) {
  test(`refused: ${text}`, (t) => {
    t.throws(() => resolveConfig(fileOf(text), {}, {}), { message })
  })
}

test('every setting is documented, and no other', (t) => {
  const page = readFileSync(new URL('../../docs/configuration.md', import.meta.url), 'utf8')
  const documented = [...page.matchAll(/^\| `([\w.]+)`/gm)].map(([, name]) => name)

  t.deepEqual(documented, Object.keys(settings))
})

test('the election timeout sets the range of the engine, and the stall that a leader outlasts', (t) => {
  const optionsOf = (file: string | null) =>
    electionOptions(resolveConfig(file).values['coordination.cluster.election_timeout'])

  t.like(optionsOf(null), {
    electionTimeoutMsMin: 500,
    electionTimeoutMsMax: 1_000,
    loopStallMsMax: 1_000,
  })
  t.like(optionsOf(fileOf('coordination.cluster.election_timeout: 3s')), {
    electionTimeoutMsMin: 3_000,
    electionTimeoutMsMax: 4_500,
    loopStallMsMax: 3_000,
  })
})

test('durations have a unit', (t) => {
  t.deepEqual(['200ms', '5s', '10m', '24h', '30d', '5 parsecs'].map(durationMs), [
    200,
    5_000,
    600_000,
    86_400_000,
    2_592_000_000,
    null,
  ])
})
