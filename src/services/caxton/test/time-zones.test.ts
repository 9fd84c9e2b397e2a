import { execFileSync } from 'node:child_process'
import test from 'ava'
import { startsOf } from '../agents/turns.js'
import { WorkerPool } from '../sandbox/pool.js'
import { packScript } from '../sandbox/script-format.js'
import { processTimeZone } from '../sandbox/time-zone.js'
import { originEntries } from '../state/call-answers.js'
import type { Format } from '../state/commands.js'
import type { Waiting } from '../state/types.js'
import { deployScript, playTurn, questionOf, seed } from './support/script.js'

const pool = new WorkerPool(1)
test.after.always(() => pool.close())

/** Includes a skipped hour, a repeated hour, an offset with seconds, and the last possible time. */
const source = `const read = () => ['2030-03-01T09:00', '2030-03-31T02:30', '2030-10-27T02:30', '1850-01-01T00:00', 8.64e15, NaN]
    .map((given) => new Date(given))
    .map((date) => [date.toJSON(), String(date), date.toLocaleString(), date.toLocaleTimeString('de', { timeZone: 'Asia/Tokyo' })])
  const loaded = read()
  export default async (_, ctx) => {
    await ctx.sleep(1)
    return [Intl.DateTimeFormat().resolvedOptions().timeZone, loaded, read()]
  }`

/** Runs a module in a process with this `TZ`. @returns the JSON that it prints. */
function runWith(TZ: string, program: string): unknown {
  const options = {
    cwd: import.meta.dirname,
    env: { ...process.env, TZ },
    encoding: 'utf8',
  } as const
  return JSON.parse(
    execFileSync(process.execPath, ['--eval', `(async () => { ${program} })()`], options),
  )
}

for (const timeZone of ['Europe/Berlin', 'America/St_Johns']) {
  test.serial(`a turn that began in ${timeZone} reads the same times on any node`, async (t) => {
    const atHome = runWith(
      timeZone,
      `const { WorkerPool } = await import('../sandbox/pool.js')
      const { deployScript, playTurn } = await import('./support/script.js')
      const pool = new WorkerPool(1)
      const { reply } = await playTurn(pool, await deployScript(pool, ${JSON.stringify(source)}))
      console.log(JSON.stringify(reply))
      await pool.close()`,
    )
    const plan = await deployScript(pool, source)
    const local = await playTurn(pool, plan)

    const { reply } = await playTurn(pool, { ...plan, timeZone })

    t.like(reply, [timeZone])
    t.deepEqual(reply, atHome)
    t.deepEqual(await playTurn(pool, plan), local)
  })
}

/** Converts local times in every way, each half hour around the changes of the clocks in some years, and at other times. */
const convertLocalTimes = `(years) => {
  const hourMs = 3_600_000
  const offsetAt = (ms) => new Date(ms).getTimezoneOffset()
  const days = years.flatMap((year) => Array.from({ length: 365 }, (_, day) => Date.UTC(year, 0, 1 + day))
    .filter((ms, day) => day === 100 || offsetAt(ms) !== offsetAt(ms + 24 * hourMs)))
  const results = days.flatMap((day) => Array.from({ length: 104 }, (_, at) => {
    const ms = day + (at - 26) * hourMs / 2
    const iso = new Date(ms).toISOString().slice(0, 16)
    const fields = iso.split(/\\D/).map(Number)
    const [year, month, date, hours, minutes] = fields
    const spoken = new Date(ms).toUTCString().slice(5, -4)
    class Subclass extends Date {}
    return [
      new Date(year, month - 1, date, hours, minutes), new Subclass(iso), new Date(iso.slice(0, 10)), new Date(ms),
      ...[iso + 'Z', iso + '-08:00', iso.replace('T', ' '), spoken, spoken + ' GMT', spoken + ' PST', spoken + ' +0530',
        month + '/' + date + '/' + year, String(new Date(ms))].map(Date.parse),
      new Date(day).setHours(hours, minutes), new Date(ms).setMinutes(90), new Date(ms).setSeconds(1), new Date(ms).setMilliseconds(1),
      new Date(ms - 24 * hourMs).setDate(date), new Date(ms + 1e10).setMonth(month - 1, date), new Date(NaN).setFullYear(year, month - 1, date),
    ].map(Number).concat(new Date(ms).getHours()).join(' ')
  }))
  const odd = [new Date(99, 0), new Date(2030, NaN), new Date('soon'), new Date(NaN).setHours(1), new Date(0).setHours(), new Date(0).setYear(85)]
  return [...results, odd.map(Number).join(' '), typeof Date(), new Date(0).constructor === Date, new Date(0) instanceof Date]
}`

for (const [timeZone, years] of Object.entries({
  'America/Los_Angeles': [1975, 2030],
  'Europe/Berlin': [2030, 2100],
  'America/Sao_Paulo': [2017],
  'America/St_Johns': [2006],
  'Australia/Lord_Howe': [2030],
  'Pacific/Apia': [2011],
  'Asia/Kolkata': [2030],
})) {
  test.serial(`local times in ${timeZone} are those of Node.js`, async (t) => {
    const call = `(${convertLocalTimes})([${years.join()}])`
    const plan = await deployScript(pool, `export default () => ${call}`, {
      limits: { turnMs: 60_000 },
    })

    const { reply, error } = await playTurn(pool, { ...plan, timeZone })

    t.is(error, undefined)
    const expected = runWith(timeZone, `console.log(JSON.stringify(${call}))`) as unknown[]
    const pairs = expected.map((row, at) => [(reply as unknown[])[at], row])
    t.deepEqual(pairs.filter(([own, ofNode]) => own !== ofNode).slice(0, 3), [])
  })
}

test.serial(
  'a script that was deployed earlier, as that of a waiting turn, keeps its results',
  async (t) => {
    const script = "export default () => new Date('2030-03-10T09:00').getHours()"
    const plan = { ...(await deployScript(pool, script)), timeZone: 'America/Los_Angeles' }

    t.like(await playTurn(pool, plan), { reply: 9 })
    t.like(await playTurn(pool, { ...plan, code: packScript('', script, 3) }), { reply: 10 })
  },
)

test.serial('a TZ that is no IANA name is recorded as its offset', (t) => {
  const program = `const { processTimeZone } = await import('../sandbox/time-zone.js')
    const timeZone = processTimeZone()
    console.log(JSON.stringify(timeZone && new Date(0).toLocaleTimeString('en-GB', { timeZone })))`

  t.deepEqual(
    ['JST-9', 'UTC+3', 'GMT+3', ''].map((TZ) => runWith(TZ, program)),
    ['09:00:00', '21:00:00', '21:00:00', '00:00:00'],
  )
})

test('a new turn takes the zone of its node once the gate is open, and a running one keeps its own', (t) => {
  const zoneOf = (history: Partial<Waiting>, format: Format = 7): string | undefined => {
    const waiting = { message: questionOf(null), at: 0, tries: 0, notBefore: 0, ...history }
    return startsOf([waiting], undefined, { at: 5, format })[0]?.timeZone
  }

  t.is(zoneOf({}), processTimeZone())
  t.is(zoneOf({}, 6), undefined)
  for (const timeZone of ['Asia/Tokyo', undefined]) {
    t.is(zoneOf({ journal: [{ kind: 'start', at: 1, seed, timeZone }] }), timeZone)
    t.is(
      zoneOf({ answers: Object.fromEntries(originEntries({ at: 1, seed, timeZone })) }),
      timeZone,
    )
  }
})
