import type * as Log from '../../../src/log.js'
import type { Scenario } from '../scenario.js'
import { payloads, withEachLog } from './log.js'

/** The logs of a Raft node: a hard state, a reset behind a snapshot, and entries of several terms, of which one was replaced. */
export const logStateScenario: Scenario = {
  name: 'log-state',
  isIn: (build) => build.has('src/wal/log-state.ts'),

  async create(site) {
    const { createKeyFile } = await site.build.import<typeof Log>('dist/src/log.js')
    createKeyFile(site.path('keys.json'))
    await withEachLog(site, async (log) => {
      for (let at = 0; at < 8; at++) await log.appendBatch(payloads('dropped', 20), { term: 2 })
      await log.saveHardState({ term: 3, vote: 7, commitIndex: 100 })
      await log.reset({ startIndex: 1_001 })
      for (let term = 3; term <= 8; term++)
        await log.appendBatch(payloads(`term ${term}`, 40), { term })
      await log.truncateSuffix({ from: 1_221 })
      await log.saveHardState({ term: 9, vote: 2, commitIndex: 1_200 })
      await log.appendBatch(payloads('replacement', 5), { term: 9, expectedIndex: 1_221 })
    })
  },

  start: () => Promise.resolve(),

  read: (site) =>
    withEachLog(site, async (log) => {
      const entries: string[] = []
      for await (const batch of log.readBatches()) {
        for (const { index, term, payload } of batch)
          entries.push(`${index} ${term} ${log.termAt(index)} ${Buffer.from(payload).toString()}`)
      }
      const { firstIndex, nextIndex, hardState } = log
      return { firstIndex, nextIndex, hardState, entries }
    }),

  async write(site) {
    await withEachLog(site, async (log) => {
      await log.saveHardState({ term: 10, commitIndex: 1_225 })
      await log.reset({ startIndex: 2_001 })
      await log.appendBatch(payloads('new', 100), { term: 10 })
    })
  },
}
