import { until } from '../../src/testing.js'
import { testNeeding } from '../support/needs.js'
import { FaultyCluster } from './disk-faults/faulty-cluster.js'
import { hasFaultyDisk, needsOfFaultyDisk } from './disk-faults/faulty-disk.js'
import type { Fault } from './disk-faults/faulty-disk.js'
import { addressOf, call } from './lifecycle/program.js'
import { caxton } from './lifecycle/programs.js'

const log = 'raft/caxton/wal/*'
const ioError = /ERR_(IO|LOG_POISONED)|Input\/output error/

const send = ({ victim }: FaultyCluster, id: string): Promise<{ queued?: true }> =>
  call(victim, '/v1/messages', { receiver: 'counter', message_id: id, content: 1 })

testNeeding(
  needsOfFaultyDisk,
  hasFaultyDisk,
  'caxton reports the error while its log cannot be written, and then runs its agents again',
  async (t) => {
    const faulty = await FaultyCluster.start(t, caxton, 1)
    const { child } = faulty.cluster.process('n1')
    faulty.disk.arm({ file: log, call: 'write', error: 'EIO-lasting' })
    const writing = faulty.write()
    await until(async () => {
      const response = await fetch(`http://${addressOf(faulty.victim)}/readyz`)
      return ioError.test(await response.text()) && response.status === 503
    })
    await faulty.cluster.untilPrints('n1', 'why', ioError)

    faulty.disk.heal()
    await writing
    await faulty.cluster.untilPrints('n1', 'why', /has restarted itself after/)
    t.is(child.exitCode, null)
    t.deepEqual(await faulty.cluster.surplus(), [0])
  },
)

testNeeding(
  needsOfFaultyDisk,
  hasFaultyDisk,
  'caxton goes on reading while its disk is full',
  async (t) => {
    const faulty = await FaultyCluster.start(t, caxton, 1)
    faulty.disk.arm({ file: log, call: 'write', error: 'full' })
    const writing = faulty.write()
    await until(() => faulty.disk.isHit)

    t.like(await call(faulty.victim, '/v1/agents'), { agents: [{ name: 'counter' }] })

    faulty.disk.heal()
    await writing
    t.deepEqual(await faulty.cluster.surplus(), [0])
  },
)

const outboxFaults: readonly Omit<Fault, 'file'>[] = [
  { call: 'write', error: 'EIO' },
  { call: 'write', error: 'full' },
  { call: 'sync', error: 'EIO' },
  { call: 'sync', error: 'EIO-cached' },
  { call: 'sync', error: 'full' },
]

testNeeding(
  needsOfFaultyDisk,
  hasFaultyDisk,
  'the outbox of caxton takes messages again after each disk fault, and delivers each once',
  async (t) => {
    const faulty = await FaultyCluster.start(t, caxton, 3)
    const { cluster, disk } = faulty
    const others = cluster.names.slice(1)
    for (const name of others) await cluster.kill(name)
    await until(async () => (await send(faulty, 'first')).queued)

    for (const fault of outboxFaults) {
      const id = `${fault.call}-${fault.error}`
      disk.arm({ file: 'outbox/wal/segment*', ...fault })
      await until(async () => {
        await send(faulty, id).catch(() => undefined)
        return disk.isHit
      })
      disk.heal()
      await until(async () => (await send(faulty, id)).queued)
    }
    await faulty.stopVictim()
    faulty.launchVictim()
    for (const name of others) cluster.start(name)

    await until(async () => {
      const status = await call<{ queued_writes: number }>(faulty.victim, '/v1/cluster')
      return status.queued_writes === 0
    })
    const count = 1 + outboxFaults.length
    t.deepEqual(await cluster.surplus(), [count, count, count])
  },
)
