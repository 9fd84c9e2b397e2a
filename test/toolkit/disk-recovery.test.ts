import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import { Node, runNode } from '../../src/index.js'
import type { NodeProgram, Partition, StopMode } from '../../src/index.js'
import { until } from '../../src/testing/until.js'
import { DiskRecovery } from '../../src/toolkit/disk-recovery.js'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'

type Step = 'open' | 'start' | 'close'

const diskError = (): Error =>
  Object.assign(new Error('EIO: i/o error, fdatasync'), { code: 'EIO', syscall: 'fdatasync' })

/** A program with a machine that is not `reopenable`. Each of its steps throws the next error that is queued for it. */
class Program {
  readonly errors: Record<Step, Error[]> = { open: [], start: [], close: [] }
  readonly delays: number[] = []
  readonly recovery = new DiskRecovery({ onRestart: (_, delayMs) => this.delays.push(delayMs) })
  startCount = 0
  node!: Node
  partition!: Partition
  stop!: (mode: StopMode) => void

  async run(t: ExecutionContext): Promise<void> {
    const cluster = await LoopbackCluster.create(['n1'])
    const stopped = new Promise<StopMode>((resolve) => (this.stop = resolve))
    const options = { dataDir: cluster.dataDir('n1'), stopped, open: () => this.#open(cluster) }
    const running = runNode(this.recovery.supervise(options))
    t.teardown(async () => {
      this.stop('halt')
      await running.catch(() => undefined)
      await cluster.remove()
    })
    return running
  }

  async started(count: number): Promise<void> {
    await until(() => this.startCount === count, { timeoutMs: 300_000 })
  }

  async reasons(): Promise<string[]> {
    const reasons = await this.node.why.reasons('node-restarted')
    return reasons.map(({ rank, sentence }) => `${rank}: ${sentence}`)
  }

  async #open(cluster: LoopbackCluster): Promise<NodeProgram> {
    this.#throwIfQueued('open')
    const node = (this.node = await Node.open(cluster.options('n1')))
    const start = async (): Promise<void> => {
      this.partition = await node.openPartition('own', {
        stateMachine: () => ({ apply: (batch) => batch.map(() => undefined) }),
      })
      this.recovery.watch(node, this.partition)
      this.#throwIfQueued('start')
      this.startCount += 1
    }
    return { node, start, close: () => node.close().then(() => this.#throwIfQueued('close')) }
  }

  #throwIfQueued(step: Step): void {
    const error = this.errors[step].shift()
    if (error !== undefined) throw error
  }
}

async function startProgram(t: ExecutionContext): Promise<Program & { ended: Promise<void> }> {
  const program = new Program()
  const ended = program.run(t)
  ended.catch(() => undefined)
  await program.started(1)
  return Object.assign(program, { ended })
}

test('a disk error is reported until the program has restarted, and noted for a minute', async (t) => {
  const program = await startProgram(t)
  program.partition.fail(diskError())
  await until(() => program.recovery.error)
  t.like(program.recovery.error, { code: 'ERR_IO' })
  t.like(await program.node.health.report(), { status: 'unhealthy' })
  t.deepEqual(await program.reasons(), [
    'fault: n1 restarts itself after a disk error: EIO: i/o error, fdatasync',
  ])

  await program.started(2)
  t.is(program.recovery.error, null)
  t.not(program.partition.status().role, 'stopped')
  t.deepEqual(await program.reasons(), [
    'note: n1 has restarted itself after a disk error: EIO: i/o error, fdatasync',
  ])
  await until(async () => (await program.reasons()).length === 0)
})

test('the delay grows while the disk fails, and starts over after a minute of service', async (t) => {
  const program = await startProgram(t)
  for (const step of ['open', 'start', 'close'] as const)
    program.errors[step].push(...Array.from({ length: 4 }, diskError))
  program.partition.fail(diskError())
  await program.started(2)
  await until(async () => (await program.reasons()).length === 0)
  program.partition.fail(diskError())
  await program.started(3)

  const limits = [200, 400, 800, 1600, 3200, 6400, 10_000, 10_000, 10_000, 200]
  t.is(program.delays.length, limits.length)
  for (const [at, limit] of limits.entries()) {
    const delayMs = program.delays[at] ?? 0
    t.true(delayMs >= limit / 2 && delayMs <= limit, `delay ${at} is ${delayMs} ms`)
  }
})

test("a replica that the program's own error has stopped stays stopped", async (t) => {
  const program = await startProgram(t)
  program.partition.fail(new Error('a bug'))
  await t.throwsAsync(program.started(2), { code: 'ERR_TIMEOUT' })
  t.is(program.partition.status().role, 'stopped')
})

test('a disk error in the first start ends runNode', async (t) => {
  const program = new Program()
  program.errors.start.push(diskError())
  await t.throwsAsync(program.run(t), { code: 'EIO' })
})

test('another error during a recovery ends runNode', async (t) => {
  const program = await startProgram(t)
  program.errors.start.push(new Error('a bug'))
  program.partition.fail(diskError())
  await t.throwsAsync(program.ended, { message: 'a bug' })
})

test('a program that cannot be opened again can still be stopped', async (t) => {
  const program = await startProgram(t)
  program.errors.open.push(...Array.from({ length: 1000 }, diskError))
  program.partition.fail(diskError())
  await until(() => program.delays.length === 3)
  program.stop('drain')
  await t.throwsAsync(program.ended, { code: 'EIO' })
  t.is(program.delays.length, 3)
})
