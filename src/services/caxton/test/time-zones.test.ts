import { execFileSync } from 'node:child_process'
import test from 'ava'
import { startsOf } from '../agents/turns.js'
import { WorkerPool } from '../sandbox/pool.js'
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
