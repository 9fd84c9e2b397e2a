import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import type { CommittedEntry } from 'clustor'
import { ClustorError } from 'clustor'
import { diskTmpdir } from 'clustor/service'
import type { Outcome } from '../../core/command.js'
import { encodeCommand } from '../../core/command.js'
import { LargeProposals } from '../../server/cluster/propose-parts.js'
import { EventLog } from '../../store/event-log.js'
import { append, entries, founding } from '../store/commands.js'

const busy = (): ClustorError =>
  new ClustorError('ERR_BUSY', 'too much waits already', { fields: { retryAfterMs: 1 } })

test('an append of several parts is refused as a whole or takes effect, whichever parts an overloaded leader refuses', async (t) => {
  const directory = await mkdtemp(path.join(diskTmpdir(), 'craton-parts-'))
  const log = await EventLog.open({
    directory,
    checkpointInterval: 1_000_000,
    fetchSegment: () => {
      throw new Error('nothing is fetched here')
    },
  })
  t.teardown(async () => {
    await log.close()
    await rm(directory, { recursive: true, force: true })
  })
  await log.apply(entries([founding]))
  let index = 1
  /** Applies what the leader takes. */
  const leader = (refused: ReadonlySet<number>): { calls: number; propose: Propose } => {
    const made = {
      calls: 0,
      propose: async (payload: Buffer) => {
        made.calls += 1
        if (refused.has(made.calls)) throw busy()
        index += 1
        const [outcome] = await log.apply([{ index, payload } as unknown as CommittedEntry])
        return outcome
      },
    }
    return made
  }
  const payloads = encodeCommand(append(['a'], { padding: 'x'.repeat(3_500_000) }), 'large')
  t.is(payloads.length, 4)

  const large = new LargeProposals()
  const first = leader(new Set([1]))
  await t.throwsAsync(large.propose(payloads, first.propose), { code: 'ERR_BUSY' })
  t.deepEqual([first.calls, log.size], [1, 0])
  for (const [order, refused] of [[2], [3], [4], [2, 3, 4, 5, 6]].entries()) {
    const { propose } = leader(new Set(refused))
    t.like(await large.propose(payloads, propose), { kind: 'stored', versions: [['a', order + 1]] })
  }
})

type Propose = (payload: Buffer) => Promise<Outcome | undefined>
