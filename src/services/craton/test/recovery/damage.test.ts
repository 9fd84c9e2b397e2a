import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { until } from 'clustor/testing'
import { openArchive } from '../../backup/archive.js'
import type { ReadOptions } from '../../client/client.js'
import type { CratonError } from '../../core/errors.js'
import { blockRecords } from '../../store/postings.js'
import { verifyLog } from '../../store/verify.js'
import { flipBit, seed, seededNumbers } from '../store/flip.js'
import { LocalNode } from './local-node.js'

const streams = ['cart-0', 'cart-1', 'invoice-0']

/** The event at position p is in stream p % 3 if the log had a multiple of three. */
const fill = ({ client }: LocalNode, length: number): Promise<unknown> =>
  client.append({
    events: Array.from({ length }, (_, order) => ({
      subject: streams[order % 3] ?? '',
      type: order % 10 === 0 ? 'Rare' : 'Common',
      data: order,
    })),
  })

const seal = ({ client }: LocalNode): Promise<unknown> => client.call('POST', '/v1/log/seal', {})

function damageRecord(node: LocalNode, name: string, position: number, line: 1 | 2): void {
  const file = path.join(node.directory, 'log', name)
  const bytes = readFileSync(file)
  const start = bytes.indexOf(`{"position":${position},`)
  flipBit(file, line === 1 ? bytes.indexOf('"tenant":', start) + 9 : bytes.indexOf(10, start) + 40)
}

/** The status of the response, and that of its check of the records. */
async function readiness({ endpoint }: LocalNode): Promise<[number, string]> {
  const response = await fetch(`${endpoint}/ready`)
  const { checks } = (await response.json()) as { checks: { records: { status: string } } }
  return [response.status, checks.records.status]
}

const sizeOf = (file: string): number => statSync(file).size

const filesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(path.join(directory, name)).isFile())
    .sort()

/** Every kind of read, by name. */
function readsOf({ client }: LocalNode): Record<string, () => Promise<unknown>> {
  const events = (options: ReadOptions) => () => client.readPage({ ...options, limit: 2000 })
  const bytes = (route: string) => async () =>
    (await client.request('GET', `/v1/log/${route}`)).text()
  return {
    ...Object.fromEntries(streams.map((stream) => [stream, events({ stream })])),
    all: events({}),
    backward: events({ direction: 'backward', before: 400 }),
    type: events({ type: 'Rare' }),
    category: events({ streamPrefix: 'invoice-' }),
    cursor: () => client.cursor('mailer'),
    ...Object.fromEntries([0, 300, 1100].map((at) => [`receipt ${at}`, () => client.receipt(at)])),
    ...Object.fromEntries(
      ['checkpoint', 'tile/0/001', 'tile/1/000.p/4', 'tile/entries/002', 'segments/0'].map(
        (route) => [route, bytes(route)],
      ),
    ),
  }
}

/** A stopped node with a file of every kind. */
interface Specimen {
  readonly node: LocalNode
  /** The files that are not empty. The engine has tests of its own for `wal`. */
  readonly names: () => string[]
  /** Puts the intact files back. */
  readonly reset: () => void
  /** Makes every kind of read, and asserts that each result is true. @returns the errors, by the name of the read. */
  readonly errors: (place: string) => Promise<Map<string, Error>>
}

async function specimenOf(t: ExecutionContext): Promise<Specimen> {
  const node = await LocalNode.start(t)
  await fill(node, 600)
  await seal(node)
  await fill(node, 480)
  await until(() => node.services.index.size === blockRecords)
  // A start turns the write-ahead logs of both databases into tables.
  await node.stop()
  await node.start()
  await fill(node, 30)
  await node.client.append({ cursor: { name: 'mailer', from: -1, to: 77 } })
  const reads = Object.entries(readsOf(node))
  const truth = await Promise.all(reads.map(([, read]) => read()))
  await node.stop()
  const intact = path.join(node.folder, 'intact')
  cpSync(node.directory, intact, { recursive: true })
  return {
    node,
    names: () =>
      filesIn(node.directory).filter(
        (name) => !/^wal|\/LO(G|CK)/.test(name) && sizeOf(path.join(node.directory, name)) > 0,
      ),
    reset: () => {
      rmSync(node.directory, { recursive: true })
      cpSync(intact, node.directory, { recursive: true })
    },
    errors: async (place) => {
      const errors = new Map<string, Error>()
      for (const [order, [what, read]] of reads.entries()) {
        const result = await read().catch((error: unknown) => error)
        if (result instanceof Error) errors.set(what, result)
        else t.deepEqual(result, truth[order], `${what}: ${place}`)
      }
      return errors
    },
  }
}

test.serial('after a bit is flipped in any file, every read is true or an error', async (t) => {
  const { node, names, reset, errors } = await specimenOf(t)
  const failedReads = async (place: string): Promise<number> => {
    const failed = await errors(place)
    // The download of a segment is cut off instead.
    for (const [what, error] of failed)
      if (what !== 'segments/0') t.like(error, { code: 'log_damaged' }, `${what}: ${place}`)
    return failed.size
  }
  const below = seededNumbers()

  for (const name of names()) {
    reset()
    const file = path.join(node.directory, name)
    const offsets = [0, 1, 2].map(() => below(sizeOf(file)))
    for (const offset of offsets) flipBit(file, offset, below(8))
    const place = `${name} at ${offsets.join()}, with SEED=${seed}`
    if (name === 'meta/master.key') {
      await t.throwsAsync(node.start(), { message: /key/ }, place)
      await node.stop().catch(() => undefined)
      continue
    }
    await node.start()
    // Only a record has no second copy on its node.
    const isRepairable = !name.endsWith('.segment')
    const failed = await failedReads(place)
    const repair = await node.client.call<{ damaged: unknown[] }>('POST', '/v1/log/repair', {})
    t.is(repair.damaged.length === 0, isRepairable, place)
    if (isRepairable && failed > 0) t.is(await failedReads(place), 0, place)
    await node.stop()
  }
})

test.serial(
  'after a bit is flipped while a node runs, every read is true or an error',
  async (t) => {
    const { node, names, reset, errors } = await specimenOf(t)
    const below = seededNumbers()
    // These are the files that a running node reads.
    const kinds = [/^log\/index.*ldb$/, /^meta\/state.*ldb$/, /^log\/(tree|positions)/, /segment$/]

    for (const kind of kinds) {
      for (let round = 0; round < 2; round += 1) {
        reset()
        await node.start()
        await until(() => node.services.index.size === blockRecords)
        const damaged = names().filter((name) => kind.test(name))
        const flips = damaged.map((name) => {
          const file = path.join(node.directory, name)
          const offset = below(sizeOf(file))
          flipBit(file, offset, below(8))
          return `${name} at ${offset}`
        })
        const place = `${flips.join()}, with SEED=${seed}`
        t.not(flips.length, 0, String(kind))

        await errors(place)

        // Only a record has no second copy on its node.
        if (!kind.test('.segment')) await until(async () => (await errors(place)).size === 0)
        await node.stop()
      }
    }
  },
)

test.serial(
  'a single node names a damaged record, serves the others, and takes it from a backup',
  async (t) => {
    const node = await LocalNode.start(t)
    const { client } = node
    await fill(node, 1200)
    const backup = await node.snapshot()
    await node.append('later')
    const all = await client.read({ limit: 2000 })
    await node.stop()
    damageRecord(node, 'current.segment', 1150, 1)
    await node.start()
    const refusal = { code: 'log_damaged', message: /position 1150 .*log\/00000000\.segment/ }
    const followed: unknown[] = []
    const follow = async (): Promise<void> => {
      for await (const event of client.follow({ after: 1099 })) followed.push(event)
    }

    const error = await t.throwsAsync<CratonError>(
      client.read({ stream: 'cart-1', limit: 999 }),
      refusal,
    )
    t.is(error.fields['position'], '1150')
    await t.throwsAsync(client.read({ limit: 2000 }), refusal)
    await t.throwsAsync(client.read({ direction: 'backward' }), refusal)
    await t.throwsAsync(client.receipt(1150), refusal)
    await t.throwsAsync(follow(), refusal)
    await t.throwsAsync(node.snapshot('second'), { code: 'log_damaged', message: /position 1150/ })
    t.deepEqual(followed, all.slice(1100, 1150))
    t.deepEqual(await client.read({ after: 1099, limit: 50 }), all.slice(1100, 1150))
    t.deepEqual(await client.read({ after: 1150 }), all.slice(1151))
    t.is((await client.read({ stream: 'cart-0', limit: 999 })).length, 400)
    t.deepEqual(await readiness(node), [200, 'degraded'])

    await openArchive(backup, path.join(node.folder, 'unpacked'))
    mkdirSync(path.join(node.directory, 'repair'))
    cpSync(path.join(node.folder, 'unpacked/log'), path.join(node.directory, 'repair'), {
      recursive: true,
    })
    await client.call('POST', '/v1/log/repair', {})

    t.deepEqual(await client.read({ limit: 2000 }), all)
    t.deepEqual(await readiness(node), [200, 'ok'])
  },
)

test.serial(
  'a state that is damaged while its node runs is built again from the snapshot and the log',
  async (t) => {
    const node = await LocalNode.start(t)
    await fill(node, 30)
    await seal(node)
    await fill(node, 30)
    await node.erase('cart-1')
    await seal(node)
    await fill(node, 1)
    await node.stop()
    await node.start()
    const all = await node.client.read()
    const { services } = node
    // A start repeats the last erasure, which replaces the files of the state.
    await until(() => services.eraser.position >= 0)
    const state = path.join(node.directory, 'meta/state')
    for (const name of filesIn(state).filter((each) => each.endsWith('.ldb')))
      flipBit(path.join(state, name), 100)

    await t.throwsAsync(services.replica.log.state.verify(), { code: 'log_damaged' })
    await until(() => node.services !== services)

    t.deepEqual(await node.client.read(), all)
    await t.throwsAsync(node.client.read({ stream: 'cart-1' }), { code: 'erased' })
  },
)

test.serial(
  'the nodes of a cluster repair each other, and never from a damaged copy',
  async (t) => {
    const nodes = await LocalNode.startCluster(t, 3)
    const [first, second, third] = nodes as [LocalNode, LocalNode, LocalNode]
    await fill(first, 30)
    await seal(first)
    await fill(first, 30)
    const all = await first.client.read()
    for (const { client } of nodes) await client.read()
    const sealed = '00000000.segment'
    const original = readFileSync(path.join(first.directory, 'log', sealed))

    // Only the third node has record 7, and only the first has record 8.
    for (const node of [first, second]) damageRecord(node, sealed, 7, 1)
    for (const node of [second, third]) damageRecord(node, sealed, 8, 2)
    damageRecord(third, 'current.segment', 59, 1)

    for (const { client } of [first, second])
      t.deepEqual(await until(() => client.read().catch(() => null)), all)
    // Nobody reads from the third node. Its scrubber begins a pass when it starts.
    await third.stop()
    await third.start()
    await until(() => verifyLog(third.directory).ok)
    for (const node of nodes) {
      t.deepEqual(readFileSync(path.join(node.directory, 'log', sealed)), original)
      t.deepEqual(await node.client.read(), all)
      t.deepEqual(await readiness(node), [200, 'ok'])
    }
  },
)
