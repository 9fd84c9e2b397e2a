import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { readElections } from '../../boot/environment.js'
import type { ComparisonResult } from '../../explain/comparison.js'
import { failures, watchBundle } from '../support/logins.js'
import { eventually, freePort, packageFolder, patientElections } from '../support/run.js'
import { LocalNode } from '../support/local-node.js'

const clustor = path.dirname(createRequire(import.meta.url).resolve('clustor/package.json'))
const quakes = readFileSync(`${packageFolder}examples/quakes.yaml`, 'utf8')
const events = readFileSync(`${clustor}/data/earthquakes.ndjson`, 'utf8').trim().split('\n')

/** The example with another number of earthquakes, and so another version. */
const version = (number: number, least: number): string =>
  quakes
    .replace('def_version: 1', `def_version: ${number}`)
    .replace('.value >= 3', `.value >= ${least}`)

const shortLog = {
  snapshotLogBytes: 65_536,
  logKeepBytes: 0,
  retainLogMs: 0,
  retainLogBytes: 0,
  segmentBytes: 131_072,
  payloadBytesMax: 65_536,
}

const timeOf = (line: string): number => (JSON.parse(line) as { time: number }).time

test('a new version is tried on the log, reads it, and takes over without repeating what is known', async (t) => {
  const node = await LocalNode.start(t)
  const { client } = node
  t.is((await client.define(quakes)).state, 'active')
  // Up to a few minutes after the alert, which then goes on.
  await client.append(events.slice(0, 1_200).filter((line) => timeOf(line) < 1_517_754_000_000))
  t.deepEqual(
    (await client.events(9)).map(({ event }) => event.status),
    ['firing'],
  )

  const trial = await client.post<ComparisonResult>('/v1/backtest', version(2, 2))
  t.deepEqual(trial.onlyOld, [])
  t.is(trial.both.length, 1)
  t.true(trial.onlyNew.length > 0, 'two earthquakes in an hour are more frequent')

  t.is((await client.define(version(2, 3))).state, 'staged')
  await client.activate('quakes')
  t.is((await client.events(9)).length, 1, 'the alert goes on silently')

  await client.define(version(3, 40))
  await client.activate('quakes')
  t.deepEqual(
    (await client.events(9)).map(({ event }) => [event.status, event.defversion]),
    [
      ['firing', 1],
      ['resolved', 3],
    ],
  )
  const ended = (await client.events(1))[0]?.event.id ?? ''
  t.like(
    await client.why(ended),
    { confirmed: true, contributionCount: 3 },
    'the end of an alert leads to its beginning',
  )
  t.is((await client.define(version(3, 40))).state, 'active', 'the same text again changes nothing')
  await t.throwsAsync(client.define(version(3, 5)), { message: /version 3 of quakes is in force/ })
  await t.throwsAsync(client.define('bundle: {name: x}\nworkflow: {}'), {
    message: /line 2: .*source.events/,
  })
})

test('a node whose log was cut starts from its snapshot: events are known, alerts are there', async (t) => {
  const node = await LocalNode.start(t, shortLog)
  await node.client.define(quakes)
  for (let from = 0; from < events.length; from += 100) {
    await node.client.append(events.slice(from, from + 100))
  }
  const before = await node.client.events(9)
  const alertIndex = before[0]?.index ?? 0
  for (let round = 0; node.services.partitions.get('p0').status.firstIndex <= alertIndex; round++) {
    await node.client.append(
      events.slice(0, 100).map((line) => line.replace('"id": "', `"id": "${round}-`)),
    )
    await setTimeout(20)
  }

  await node.close()
  await node.open()

  t.is((await node.client.append(events.slice(0, 100))).duplicates.length, 100)
  t.deepEqual(await node.client.events(9), before)
  await t.throwsAsync(node.client.why(before[0]?.event.id ?? ''), {
    message: /is gone: the log begins at/,
  })
})

test('an activation that was decided is carried out after a restart, and one that was not can be given up', async (t) => {
  const node = await LocalNode.start(t)
  const barriers = () => node.services.node.control.barriers()
  t.like(await node.client.post('/v1/backtest', quakes), { events: 0 })
  await node.client.define(quakes)
  await node.client.append(events)
  await node.client.define(version(2, 2))
  await node.client.post('/v1/abort', 'quakes')
  t.deepEqual(barriers(), [])
  await t.throwsAsync(node.client.activate('quakes'), { message: /version 1 is in force/ })

  await node.client.define(version(2, 4))
  await eventually(() => barriers()[0]?.state === 'Ready')
  for (const barrier of barriers()) await node.services.node.control.passBarrier(barrier)
  await node.close()
  await node.open()

  await eventually(() => node.services.partitions.get('p0').view.bundles[0]?.version === 2)
  await eventually(() => barriers().length === 0)
})

test('a replica whose log begins too late for a new version takes a copy from the others', async (t) => {
  const member = async () => {
    const port = await freePort()
    return { listen: `127.0.0.1:${port}`, clientListen: `127.0.0.1:${port + 1}` }
  }
  const members = { n1: await member(), n2: await member(), n3: await member() }
  // A definition that is repeated after an election has no warnings.
  const common = { members, ...readElections(patientElections) }
  const [first, , short] = await Promise.all([
    LocalNode.start(t, { ...common, nodeId: 'n1' }),
    LocalNode.start(t, { ...common, nodeId: 'n2' }),
    LocalNode.start(t, { ...common, nodeId: 'n3', ...shortLog }),
  ])
  const { client } = first
  await eventually(async () => Object.keys((await client.state()).nodes).length === 3)
  // A leader with the short log would send snapshots, and so shorten the logs of the others.
  await eventually(() => client.post('/admin/transfer-leader', { target_replica_id: 'n1' }))
  const { index = 0 } = await client.append(failures(10))
  while (short.services.partitions.get('p0').status.firstIndex <= index)
    await client.append(failures(50))

  t.regex((await client.define(watchBundle())).warnings.join(), /windows lack older events/)
  await short.close()
  t.deepEqual((await client.define(watchBundle({ version: 2 }))).warnings, [])
  await client.activate('watch')
  await short.open()
  await eventually(() => short.services.partitions.find('p0')?.view.bundles[0]?.version === 2)

  t.regex(short.said.join(), /takes a copy from the others/)
  const { indexes } = await client.post<{ indexes: { p0: number } }>('/v1/digest')
  const digestOf = ({ services }: LocalNode) => services.partitions.get('p0').digestAt(indexes.p0)
  t.is(await digestOf(short), await digestOf(first))
})

test('an override activates a version whose barrier does not open', async (t) => {
  const { client, services } = await LocalNode.start(t)
  const { control } = services.node
  await client.define(quakes)
  await client.append(events)
  // The node's reports do not arrive.
  control.warmup = () => Promise.resolve()
  await client.define(version(2, 2))
  t.like(control.barriers(), [{ state: 'Pending' }])

  await t.throwsAsync(client.activate('quakes', ['p7']), { code: 'ERR_PARTITION_UNKNOWN' })
  t.like(await client.activate('quakes', ['p0']), { version: 2 })

  t.like((await client.state()).partitions, [{ bundles: [{ version: 2 }] }])
  t.deepEqual(control.barriers(), [])
})

test('why does not count a repetition of an event that came before the window', async (t) => {
  const { client } = await LocalNode.start(t)
  const login = (id: string, time: number) =>
    JSON.stringify({ id, time, user: 'eve', failed: true })
  await client.define(watchBundle({ least: 2 }))
  await client.append([login('old', Date.now() - 3 * 3_600_000)])

  const { derived } = await client.append(['a', 'old', 'b'].map((id) => login(id, Date.now())))

  t.like(await client.why(derived[0]?.id ?? ''), { confirmed: true, contributionCount: 2 })
  t.regex(
    (await client.whyNot('many_failures', 'b')).provisos.join(),
    /extends that one \(hold: 3600 s/,
  )
})
