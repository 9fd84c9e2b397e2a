import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { Client } from '../../src/client.js'
import { KeyValueMachine, Node } from '../../src/index.js'
import type { MembershipChange, NodeOptions, ReplicaChange, Survivor } from '../../src/index.js'
import { asReplica } from '../../src/base/ids.js'
import { encodeCommand } from '../../src/key-value/codec.js'
import { createKeyFile } from '../../src/log.js'
import { until } from '../../src/testing.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { clustor, ended, startCommand } from '../cluster/command.js'
import { ClusterProcesses } from '../cluster/cluster-processes.js'

const founders = ['n1', 'n2', 'n3'] as const
const putCount = 50

const change = (kind: ReplicaChange['kind'], id: number): MembershipChange => ({
  transition: 'auto',
  changes: [{ kind, id: asReplica(id) }],
})

test('M15: a majority is lost; the most advanced survivor is forced and serves what was acknowledged, old members are fenced, new ones join', async (t) => {
  const members = await ClusterProcesses.start(temporaryDirectory(t), {}, { joinerCount: 1 })
  t.teardown(() => members.killAll())
  await writeAll(members)

  const inUse = await clustor(['recover', 'force', members.dataDir('n1'), '--yes'])
  t.is(inUse.code, 1)
  t.regex(inUse.stderr, /ERR_LOCKED/)
  await members.killAll()

  const directories = founders.map((name) => members.dataDir(name))
  const compared = await clustor(['recover', 'compare', ...directories, '--json'])
  t.is(compared.code, 0, compared.stderr)
  const ranked = compared.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Survivor)
  const best = ranked[0]
  if (best === undefined) return t.fail()
  const survivor = founders[best.replica - 1] ?? ''
  const [old = '', gone = ''] = founders.filter((name) => name !== survivor)
  rmSync(members.dataDir(gone), { recursive: true })

  await forceAsTold(t, members.dataDir(survivor), Number(best.lastIndex))

  await members.startNode(survivor)
  const client = await members.client([survivor])
  t.teardown(() => client.close())
  for (let at = 0; at < putCount; at++) {
    const row = await client.keyValue('default').get(`k${at}`)
    t.is(Buffer.from(row?.value ?? '').toString(), `v${at}`)
  }
  const { term } = await client.status({ partition: 'default' })

  await members.startNode(old)
  await members.untilProblem(old, 'ERR_EPOCH_MISMATCH')
  await client.keyValue('default').put('after', 'the recovery')
  t.like(await client.status({ partition: 'default' }), { term, role: 'leader' })
  const outside = await members.client([old])
  t.teardown(() => outside.close())
  t.is(await outside.keyValue('default').get('after', { consistency: 'local' }), null)

  await members.startNode('n4')
  await members.tell(survivor, change('add-learner', 4))
  t.like(await members.tell(survivor, change('add-voter', 4)), {
    incoming: [Number(best.replica), 4],
  })
  const joined = await members.client(['n4'])
  t.teardown(() => joined.close())
  await client.keyValue('default').put('with', 'two')
  t.is(await countOf(joined, putCount + 2), putCount + 2)
})

/** Writes what the cluster must not lose, and waits until all of it is acknowledged. */
async function writeAll(members: ClusterProcesses): Promise<void> {
  const client = await members.client(founders)
  for (let at = 0; at < putCount; at++) {
    await client.keyValue('default').put(`k${at}`, `v${at}`)
  }
  await client.close()
}

/** Forces a survivor: refused without a confirmation, done with one, and only once. */
async function forceAsTold(t: ExecutionContext, dataDir: string, lastIndex: number): Promise<void> {
  const unconfirmed = await clustor(['recover', 'force', dataDir])
  t.is(unconfirmed.code, 1)
  t.regex(unconfirmed.stderr, /ERR_NOT_CONFIRMED/)
  t.regex(unconfirmed.stderr, new RegExp(`lost: entries from ${lastIndex + 1} on`))
  const forced = await clustor(['recover', 'force', dataDir, '--yes', '--json'])
  t.is(forced.code, 0, forced.stderr)
  t.like(JSON.parse(forced.stdout), {
    epoch: 1,
    lastIndex,
    forced: { index: lastIndex + 1 },
  })
  const again = await clustor(['recover', 'force', dataDir, '--yes'])
  t.is(again.code, 0, again.stderr)
  t.regex(again.stdout, /recovered already; nothing was changed/)
}

/** The keys that a node has applied, as soon as they are so many. */
function countOf(client: Client, wanted: number): Promise<number> {
  return until(async () => {
    const count = await client.keyValue('default').count({}, { consistency: 'local' })
    return count >= wanted && count
  })
}

test('M15: a forced recovery that is killed leaves the old log or the recovered one, and says which', async (t) => {
  const directory = temporaryDirectory(t)
  const made = join(directory, 'made')
  const lastIndex = await makeLog(made)

  const outcomes = new Set<boolean>()
  const delaysMs = [0, 3, 8, 20, 60]
  // On a busy machine even the earliest kill may come too late.
  for (let at = 0; at < delaysMs.length || (!outcomes.has(false) && at < 40); at++) {
    const [copy, delayMs = 0] = [join(directory, `killed-${at}`), delaysMs[at]]
    cpSync(made, copy, { recursive: true })
    await killedForce(copy, delayMs)

    const seen = await clustor(['recover', 'compare', copy, '--json'])
    t.is(seen.code, 0, seen.stderr)
    const survivor = JSON.parse(seen.stdout) as Survivor
    t.is(Number(survivor.lastIndex), lastIndex + (survivor.isRecovered ? 1 : 0))
    t.is(survivor.epoch > 1, survivor.isRecovered)
    outcomes.add(survivor.isRecovered)

    const ending = await clustor(['recover', 'force', copy, '--yes'])
    t.is(ending.code, 0, ending.stderr)
    t.is(/recovered already/.test(ending.stdout), survivor.isRecovered)
  }
  t.true(outcomes.has(false))
})

test('M15: an encrypted log, with a ledger in JSON, is recovered under its keys', async (t) => {
  const directory = temporaryDirectory(t)
  const [data, keysFile] = [join(directory, 'n1'), join(directory, 'keys.json')]
  createKeyFile(keysFile)
  const lastIndex = await makeLog(data, { keysFile, ledgerCodec: 'json' })

  const without = await clustor(['recover', 'force', data, '--yes'])
  const forced = await clustor(['recover', 'force', data, '--yes', '--keys', keysFile])
  const seen = await clustor(['recover', 'compare', data, '--json', '--keys', keysFile])

  t.is(without.code, 1)
  t.regex(without.stderr, /ERR_KEY_UNKNOWN_EPOCH/)
  t.is(forced.code, 0, forced.stderr)
  t.like(JSON.parse(seen.stdout), { rank: 0, lastIndex: lastIndex + 1, isRecovered: true })
})

/** The log of a cluster of one. */
async function makeLog(dataDir: string, more: Partial<NodeOptions> = {}): Promise<number> {
  const [listen = '', clientListen = ''] = await freeAddresses(2)
  const options = { cluster: 'c1', nodeId: 'n1', dataDir, listen, clientListen }
  const small = { segmentBytes: 64 * 1024, ledgerBytesMax: 64 * 1024 }
  const node = await Node.open({ ...options, ...small, ...more })
  const partition = await node.openPartition('default', {
    stateMachine: () => new KeyValueMachine(),
  })
  while (partition.status().role !== 'leader') await partition.nextChange()
  const command = encodeCommand({ kind: 'put', key: 'a', value: Buffer.from('one') })
  const { index } = await partition.propose(command)
  await node.close()
  return index
}

/** Kills the command so long after it has begun to describe what it will do. */
async function killedForce(directory: string, delayMs: number): Promise<void> {
  const child = startCommand(['recover', 'force', directory, '--yes'])
  child.stderr?.once('data', () => {
    setTimeout(() => child.kill('SIGKILL'), delayMs)
  })
  await ended(child)
}
