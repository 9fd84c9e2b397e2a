import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { ClustorError } from '../../src/base/errors.js'
import { SimulatedCluster } from '../cluster/simulated-cluster.js'

const [leader, learner] = [1, 2]

/** A learner that needs a snapshot, from a leader that compacts every second. Its link carries 4.5 entries per step. */
async function outrun(t: ExecutionContext, snapshotStallMs = 1_000) {
  const options = {
    logKeepBytes: 0,
    snapshotStallMs,
    snapshotIntervalMs: 1_000,
    snapshotBytesPerSecondMax: 1_500,
    appendEntriesMax: 9,
    inflightMessagesMax: 1,
  }
  const setup = { voters: [leader], learners: [learner], options }
  const cluster = await SimulatedCluster.withSnapshots(7, 2, {}, setup)
  t.teardown(() => cluster.closeAll())
  await cluster.elect()
  const writeUntil = (what: string, perStep: number, holds: () => boolean): Promise<void> =>
    cluster.until(what, () => {
      for (let count = 0; count < perStep; count++) cluster.propose(leader, 'x')
      return holds()
    })
  cluster.isolate(learner)
  await writeUntil('compaction', 1, () => cluster.status(leader).firstIndex > 10)
  cluster.heal()
  return { cluster, writeUntil }
}

test('a member catches up after one snapshot, although the log behind it takes longer than snapshotStallMs', async (t) => {
  const { cluster, writeUntil } = await outrun(t)
  const lag = (): number => cluster.status(leader).lastIndex - cluster.status(learner).lastIndex

  await t.notThrowsAsync(writeUntil('caught up', 4, () => lag() < 20))

  t.is(cluster.pulledPieces, 3)
})

test('the log is not kept for a member that is slower than the writes', async (t) => {
  const { cluster, writeUntil } = await outrun(t)
  await writeUntil('installed', 1, () => cluster.status(learner).firstIndex > 1)
  const isCut = (): boolean => cluster.status(leader).firstIndex > cluster.status(learner).lastIndex

  await t.notThrowsAsync(writeUntil('cut', 9, isCut))
})

test('a member that loses power during a transfer gets a new offer long before snapshotStallMs', async (t) => {
  const { cluster } = await outrun(t, 3_600_000)
  await cluster.until('an offer', () =>
    cluster.status(leader).peers.some(({ state }) => state === 'snapshot'),
  )
  // Nobody closes this pull.
  await cluster.replica(leader).snapshots.transfers.serve(cluster.node(learner).id, null)

  cluster.kill(learner)
  await cluster.steps(5)
  await cluster.restart(learner)

  await t.notThrowsAsync(cluster.until('installed', () => cluster.status(learner).firstIndex > 1))
})

test('a former leader whose disk hangs gives up a transfer, so that its receiver can turn to the new leader', async (t) => {
  const options = { logKeepBytes: 0, snapshotIntervalMs: 1_000, syncStallMs: 500 }
  const cluster = await SimulatedCluster.withSnapshots(7, 3, {}, { options })
  t.teardown(() => cluster.closeAll())
  await cluster.elect(leader)
  await cluster.until('a snapshot', () => {
    cluster.propose(leader, 'x')
    return cluster.status(leader).firstIndex > 1
  })
  const { transfers } = cluster.replica(leader).snapshots
  const source = await transfers.serve(cluster.node(3).id, null)
  const { files } = cluster.node(leader)
  const read = files.read.bind(files)
  let endHang = (): void => undefined
  const hang = new Promise<void>((resolve) => (endHang = resolve))
  files.read = (path) => hang.then(() => read(path))
  let code: string | undefined
  source.piece(1).catch((error: unknown) => (code = (error as ClustorError).code))

  await cluster.steps(100)
  t.is(code, undefined)
  cluster.isolate(leader)
  await cluster.until('the refusal', () => code !== undefined).finally(endHang)

  t.is(code, 'ERR_SNAPSHOT_UNAVAILABLE')
})
