import type * as Log from '../../../src/log.js'
import type { Scenario, Site } from '../scenario.js'

const forms = [
  { name: 'plain', options: {} },
  { name: 'json', options: { encoding: 'json' } },
  { name: 'encrypted', options: {} },
] as const

/** The durable log alone: several segments of each form, cut at both ends; the encrypted one under two key epochs. */
export const logScenario: Scenario = {
  name: 'log',
  isIn: () => true,

  async create(site) {
    const { createKeyFile, rotateKeyFile } = await site.build.import<typeof Log>('dist/src/log.js')
    createKeyFile(site.path('keys.json'))
    await withEachLog(site, async (log) => {
      for (let at = 0; at < 8; at++) await log.appendBatch(payloads(`batch ${at}`, 20))
      await log.truncateSuffix({ from: 151 })
    })
    rotateKeyFile(site.path('keys.json'))
    await withEachLog(site, async (log) => {
      for (let at = 0; at < 8; at++) await log.appendBatch(payloads(`later ${at}`, 10))
      await log.truncatePrefix({ before: 30 })
    })
  },

  start: () => Promise.resolve(),

  read: (site) =>
    withEachLog(site, async (log) => {
      const entries: string[] = []
      for await (const { index, payload } of log.read()) {
        entries.push(`${index} ${Buffer.from(payload).toString()}`)
      }
      return entries
    }),

  async write(site) {
    await withEachLog(site, (log) => log.appendBatch(payloads('new', 100)))
  },
}

export const payloads = (label: string, count: number): Buffer[] =>
  Array.from({ length: count }, (_, at) => Buffer.from(`${label}/${at} `.padEnd(300, '.')))

export async function withEachLog<Result>(
  site: Site,
  use: (log: Log.DurableLog) => Promise<Result>,
): Promise<Record<string, Result>> {
  const { DurableLog, KeyRing } = await site.build.import<typeof Log>('dist/src/log.js')
  const results: Record<string, Result> = {}
  for (const { name, options } of forms) {
    const keys = name === 'encrypted' ? KeyRing.fromFile(site.path('keys.json')) : undefined
    const directory = site.path(`data/${name}`)
    const { log } = await DurableLog.open({ directory, segmentBytes: 65_536, keys, ...options })
    try {
      results[name] = await use(log)
    } finally {
      await log.close()
      keys?.dispose()
    }
  }
  return results
}
