import type * as Log from '../../../src/log.js'
import type { Scenario } from '../scenario.js'
import { payloads, withEachLog } from './log.js'

const entriesOf = (term: number, count: number) =>
  payloads(`term ${term}`, count).map((payload, at) => ({ payload, term, type: at % 3 }))

/** Logs with metadata: values that were replaced and deleted, entry types, a previous term and an exact first index. */
export const logValuesScenario: Scenario = {
  name: 'log-values',
  isIn: (build) => build.has('src/node/sleep'),

  async create(site) {
    const { createKeyFile } = await site.build.import<typeof Log>('dist/src/log.js')
    createKeyFile(site.path('keys.json'))
    await withEachLog(site, async (log) => {
      await log.write({ entries: entriesOf(2, 20), values: { deleted: Buffer.from('soon') } })
      const members = Buffer.from('n1,n2,n3')
      await log.reset({ startIndex: 1_001, previousTerm: 3, values: { members } })
      for (let term = 3; term <= 9; term++) {
        const values = { offset: Buffer.from(`term ${term}`) }
        await log.write({ entries: entriesOf(term, 40), hardState: { term }, values })
      }
      await log.write({
        truncateFrom: 1_271,
        entries: entriesOf(10, 5),
        hardState: { term: 10, vote: 2, commitIndex: 1_270 },
        values: { deleted: null },
      })
      await log.truncatePrefix({ before: 1_055, exact: true })
    })
  },

  start: () => Promise.resolve(),

  read: (site) =>
    withEachLog(site, async (log) => {
      const entries: string[] = []
      for await (const { index, type = 0, payload } of log.read())
        entries.push(`${index} ${log.termAt(index)} ${type} ${Buffer.from(payload).toString()}`)
      const values = [...log.values].map(([name, value]) => `${name} ${String(Buffer.from(value))}`)
      const { firstIndex, nextIndex, previousTerm, hardState } = log
      return { firstIndex, nextIndex, previousTerm, hardState, values: values.sort(), entries }
    }),

  async write(site) {
    await withEachLog(site, async (log) => {
      await log.write({ entries: entriesOf(10, 100), values: { offset: Buffer.from('new') } })
      await log.truncatePrefix({ before: 1_300, exact: true })
    })
  },
}
