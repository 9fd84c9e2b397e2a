import { existsSync, mkdtempSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import test from 'ava'
import { formatFsyncReport } from '../../bench/fsync/format.js'
import { formatFsyncPage } from '../../bench/fsync/html.js'
import type { FsyncMethod } from '../../bench/fsync/loops.js'
import { fsyncMethods } from '../../bench/fsync/loops.js'
import { LoopRecorder } from '../../bench/fsync/recorder.js'
import { benchFsync } from '../../bench/fsync/run.js'
import type { DiskFacts } from '../../bench/fsync/verdict.js'
import { evaluateDisk } from '../../bench/fsync/verdict.js'
import { resolveOptions } from '../../src/config/resolve.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const brief = {
  payloadBytes: 256,
  rounds: 2,
  seconds: null,
  operations: 20,
  electionTimeoutMs: 150,
  onProgress: () => undefined,
  signal: new AbortController().signal,
}

const times = (count: number, us: number): number[] => Array<number>(count).fill(us)

function figuresOf(method: FsyncMethod, ...rounds: number[][]) {
  const recorder = new LoopRecorder(method, 0)
  for (const round of rounds) {
    recorder.add(round, 0)
    recorder.endRound()
  }
  return recorder.figures(recorder)
}

/** A disk with these sync latencies. An ordered append is two syncs. */
function disk(syncsUs: number[], more: Partial<DiskFacts> = {}): DiskFacts {
  const figures = fsyncMethods.map((method) => {
    const syncs = method === 'log-append' || method === 'two-ordered' ? 2 : 1
    return figuresOf(
      method,
      syncsUs.map((us) => syncs * us),
    )
  })
  const mount = { fileSystem: 'ext4', isUnsafeFileSystem: false, unsafeMounts: [] }
  return { figures, electionTimeoutMs: 150, freeCores: 2, ...mount, ...more }
}

test('bench fsync measures every loop, ends with a verdict and leaves no files', async (t) => {
  const directory = temporaryDirectory(t)

  const report = await benchFsync({ ...brief, directory })

  t.deepEqual(
    report.figures.map(({ method, samples, inFlight }) => [method, samples / inFlight]),
    fsyncMethods.map((method) => [method, 40]),
  )
  for (const { p50Us, p99Us, p999Us, maxUs } of report.figures) {
    t.true(0 < p50Us.median && p50Us.median <= p99Us.median)
    t.true(p99Us.median <= p999Us && p999Us <= maxUs)
  }
  t.regex(formatFsyncReport(report).conclusion.at(-1) ?? '', /^Verdict: /)
  t.deepEqual(readdirSync(directory), [])
})

test('the page is self-contained and shows a path as text', async (t) => {
  const directory = `${temporaryDirectory(t)}/<img src=x>`

  const page = formatFsyncPage(await benchFsync({ ...brief, rounds: 1, operations: 1, directory }))

  t.true(page.includes('&lt;img src=x&gt;'))
  t.true(page.includes('Distribution') && page.includes('Latency over time'))
  t.notRegex(page, /<img|<script|<link|url\(|NaN|Infinity/)
})

const tmpfsMagic = 0x01021994

testNeeding(
  'a tmpfs at /dev/shm',
  existsSync('/dev/shm') && statfsSync('/dev/shm').type === tmpfsMagic,
  'a run by time measures a tmpfs, and rates it unsafe',
  async (t) => {
    const directory = mkdtempSync('/dev/shm/clustor-test-')
    t.teardown(() => {
      rmSync(directory, { recursive: true })
    })

    const report = await benchFsync({ ...brief, seconds: 1, operations: null, directory })

    t.is(report.verdict.rating, 'unsafe')
    t.regex(report.verdict.warnings[0] ?? '', /tmpfs, in memory/)
    t.true(report.figures.every(({ samples }) => samples >= 2))
  },
)

test('percentiles come from all samples, so one bad round is not hidden', (t) => {
  const calm = times(1_000, 100)
  const troubled = [...times(900, 100), ...times(99, 5_000), 80_000]

  const loop = figuresOf('single-preallocated', calm, troubled, calm)

  const rounded = [loop.p50Us.median, loop.p99Us.min, loop.p99Us.median, loop.p999Us, loop.maxUs]
  t.deepEqual(
    rounded.map((us) => Number(us.toPrecision(2))),
    [100, 100, 5_000, 5_000, 80_000],
  )
  t.deepEqual(
    loop.histogram.filter(({ count }) => count > 0),
    [
      { fromUs: 100, toUs: 126, count: 2_900 },
      { fromUs: 3_980, toUs: 5_010, count: 99 },
      { fromUs: 79_400, toUs: 100_000, count: 1 },
    ],
  )
  t.is(loop.timeline.filter(({ maxUs }) => maxUs >= 80_000).length, 1)
})

test('a fast disk needs no changes', (t) => {
  t.like(evaluateDisk(disk(times(2_000, 150))), {
    rating: 'good',
    electionTimeout: { timeoutMs: 150, safe: true },
    settings: [],
    warnings: [],
  })
})

test('the verdict says what the second sync costs and buys', (t) => {
  const { secondSync } = evaluateDisk(disk(times(2_000, 2_000)))

  t.is(Math.round(secondSync.orderedUs / secondSync.inlineUs), 2)
  t.regex(secondSync.summary, /takes 4[.\d]* ms .*"ordered".* 2[.\d]* ms with "inline".*torn write/)
})

const slowDisks = [
  ['a hard disk', times(2_000, 12_000), 'needs-tuning'],
  [
    'a fast disk with rare long stalls',
    [...times(1_990, 150), ...times(10, 90_000)],
    'needs-tuning',
  ],
  ['a throttled volume', times(2_000, 70_000), 'slow'],
  ['a disk that takes a minute', times(10, 60e6), 'slow'],
] as const

for (const [name, syncsUs, rating] of slowDisks) {
  test(`${name} is rated ${rating}, with settings that a node accepts`, (t) => {
    const verdict = evaluateDisk(disk([...syncsUs]))

    const values = Object.fromEntries(verdict.settings.map(({ option, value }) => [option, value]))
    const options = resolveOptions([{ source: () => 'the verdict', values }])
    t.like(verdict, { rating, electionTimeout: { safe: false } })
    t.true(options.electionTimeoutMsMin >= Math.min(60_000, verdict.electionTimeout.requiredMs))
  })
}

test('a longer election timeout makes a hard disk good', (t) => {
  t.is(evaluateDisk(disk(times(2_000, 12_000), { electionTimeoutMs: 1_000 })).rating, 'good')
})

test('a weaker ledger mode is not suggested when the CPUs were busy', (t) => {
  const suggested = (freeCores: number): string[] =>
    evaluateDisk(disk(times(2_000, 2_000), { freeCores })).settings.map(({ option }) => option)

  t.true(suggested(2).includes('ledger'))
  t.deepEqual(suggested(0.1), [])
})

test('a directory that cannot be used is refused with the flag to change', async (t) => {
  const file = `${temporaryDirectory(t)}/file`
  writeFileSync(file, '')

  for (const directory of [file, `${file}/below`, '']) {
    await t.throwsAsync(benchFsync({ ...brief, directory }), {
      code: 'ERR_NOT_WRITABLE',
      message: /--dir/,
    })
  }
})

const doubts = [
  [{ fileSystem: 'nfs4', isUnsafeFileSystem: true }, 'unsafe', /network.*\(nfs4\)/],
  [
    { unsafeMounts: [{ mountPoint: '/data', option: 'nobarrier' }] },
    'unsafe',
    /\/data .* nobarrier/,
  ],
  [{ fileSystem: 'overlay' }, 'good', /overlayfs/],
  [{ freeCores: 0.1 }, 'good', /CPUs busy/],
] as const

for (const [facts, rating, warning] of doubts) {
  test(`the verdict warns of ${JSON.stringify(facts)}`, (t) => {
    const verdict = evaluateDisk(disk(times(2_000, 150), facts))

    t.is(verdict.rating, rating)
    t.regex(verdict.warnings.join('\n'), warning)
  })
}

test('a sync that is faster than any device is doubted', (t) => {
  t.regex(evaluateDisk(disk(times(2_000, 2))).warnings.join('\n'), /does not reach stable storage/)
})
