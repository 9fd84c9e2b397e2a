import { readdirSync } from 'node:fs'
import test from 'ava'
import { formatReadReport } from '../../bench/read/format.js'
import { readLoads } from '../../bench/read/loads.js'
import { ratiosOf } from '../../bench/read/rows.js'
import { benchRead } from '../../bench/read/run.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const brief = {
  entryCount: 300,
  payloadBytes: 1024,
  loads: readLoads,
  against: [],
  baseline: null,
  rounds: 2,
  sliceMs: 5,
  peerCache: '',
  onProgress: () => undefined,
  signal: new AbortController().signal,
}

test('bench read measures the log with and without keys and a file, and leaves no files', async (t) => {
  const directory = temporaryDirectory(t)

  const report = await benchRead({ ...brief, directory })

  t.deepEqual(
    report.rows.map(({ load, system }) => `${load} ${system}`),
    [
      ...['replay clustor', 'replay clustor-keys', 'replay file'],
      ...['batches clustor', 'batches clustor-keys'],
      ...['random clustor', 'random clustor-keys', 'random file'],
    ],
  )
  t.true(report.rows.every(({ entriesPerSecond }) => entriesPerSecond.min > 0))
  t.deepEqual(
    formatReadReport(report).tables.map(({ rows }) => rows.length),
    [8, 4],
  )
  t.deepEqual(readdirSync(directory), [])
})

test('a ratio compares the slices of one round, and a log with the baseline of its kind', (t) => {
  const cpuUsOf = { clustor: [1, 8], baseline: [2, 4], 'baseline-keys': [5, 5] }
  const samples = Object.entries(cpuUsOf).flatMap(([system, rounds]) =>
    rounds.map(
      (cpuUs) =>
        ({ system, load: 'replay', cpuUs, entriesPerSecond: 1, readAmplification: null }) as const,
    ),
  )

  t.deepEqual(ratiosOf(samples), [
    {
      system: 'clustor',
      against: 'baseline',
      load: 'replay',
      cpu: { median: 1.25, min: 0.5, max: 2 },
    },
  ])
})

test('a baseline that is no built checkout is refused with what to do', async (t) => {
  const directory = temporaryDirectory(t)

  await t.throwsAsync(benchRead({ ...brief, directory, baseline: directory }), {
    code: 'ERR_INVALID_ARGUMENT',
    message: /--baseline .* npm run build/,
  })
})
