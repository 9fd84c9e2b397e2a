/** `clustor repair --forget` on a node whose sleeping partitions have all been repaired. */
import { test } from '../sim/world/virtual-test.js'
import { cpSync, readdirSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

// A module cannot be loaded in virtual time.
import '../../src/cli/context.js'
import '../../src/cli/run.js'
import { KeyValueMachine } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { Crowd, quickSleep } from '../cluster/crowd.js'

const dataDir = '/machines/n3/data'
const asides = (): string[] => readdirSync(dataDir).filter((name) => name.startsWith('damaged-'))

/** n3 has a copy of each sleeping partition in a directory of its own. */
async function start(t: ExecutionContext, count: number, wakeMs = 0): Promise<Crowd> {
  let openMs = 0
  const machines = { store: () => pause(openMs).then(() => new KeyValueMachine()) }
  const crowd = await Crowd.start(t, { machines, ...quickSleep })
  const names = Array.from({ length: count }, (_, number) => `p${number}`)
  for (const partition of names)
    await crowd.on('n1', ({ cluster }) => cluster.createPartition({ partition, machine: 'store' }))
  for (const name of names) await crowd.untilAsleep(name)
  for (const [at, name] of names.entries())
    cpSync(`${dataDir}/${name}`, `${dataDir}/damaged-${at + 1}/${name}`, { recursive: true })
  openMs = wakeMs
  return crowd
}

test('it outlasts the usual timeout, and sums up what it has removed', async (t) => {
  const crowd = await start(t, 60, 1_500)

  const ended = await clustor(['repair', '--forget', '--endpoints', crowd.endpoint('n3')])

  t.is(ended.code, 0, ended.stderr)
  t.regex(ended.stderr, /still comparing/)
  t.regex(ended.stdout, /removed in 40 more directories/)
  t.deepEqual(asides(), [])
})

test('the node goes on after a timeout, and a second request joins it', async (t) => {
  const crowd = await start(t, 12, 500)
  const words = ['repair', '--forget', '--endpoints', crowd.endpoint('n3')]

  const late = await clustor([...words, '--timeout', '100ms'])
  await until(() => asides().length < 12)
  const leftCount = asides().length
  const removed = await crowd.on('n3', ({ repairs }) => repairs.forget())

  t.regex(late.stderr, /ERR_TIMEOUT/)
  t.true(leftCount > 0)
  t.is(removed.length, 12)
})

test('it keeps few partitions awake at a time', async (t) => {
  const crowd = await start(t, 60)
  let openCountMax = 0
  const countOpen = (): number => crowd.node('n3').status().partitions.length - 1
  const watch = setInterval(() => (openCountMax = Math.max(openCountMax, countOpen())), 200)

  await crowd.on('n3', ({ repairs }) => repairs.forget())
  clearInterval(watch)

  t.true(openCountMax > 0 && openCountMax <= 32, `${openCountMax} were open`)
})

test('a stall that outlasts every question in progress keeps no copy', async (t) => {
  const crowd = await start(t, 20, 500)
  const forgotten = crowd.on('n3', ({ repairs }) => repairs.forget())
  await until(() => asides().length < 20)

  for (const name of ['n1', 'n2']) crowd.process(name).pause()
  await pause(4_500)
  for (const name of ['n1', 'n2']) crowd.process(name).resume()

  t.is((await forgotten).length, 20)
})

test('without a majority every copy stays', async (t) => {
  const crowd = await start(t, 3)
  for (const name of ['n1', 'n2']) crowd.kill(name)

  const forgotten = crowd.on('n3', ({ repairs }) => repairs.forget())

  await t.throwsAsync(forgotten, { code: 'ERR_BUSY', message: /as are 2 more/ })
  t.is(asides().length, 3)
})
