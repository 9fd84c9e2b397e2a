/** `npm run sim:world`: clusters of real nodes in virtual time (docs/reference/test-tools.md). */
import { accessSync, constants, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { setFlagsFromString } from 'node:v8'

import { stepKinds } from '../../campaign/step-rules.js'
import { describeError } from '../../campaign/violation.js'
import { hasDriver, neededDriver } from '../../sqlite/fixtures/driver.js'
import { crashPointPlan, procedures } from './crash-points.js'
import type { ProcedureName } from './crash-points.js'
import { databaseCases } from './database-cases.js'
import { sleepEvents } from './faults/tenant-operations.js'
import { interruptions } from './faults/troubles.js'
import {
  drawBackupPlan,
  drawDatabaseStorm,
  drawLivenessPlan,
  drawRepeatedFault,
  drawSleepPlan,
  drawStandbyPlan,
  drawWorldPlan,
  faultRules,
  withoutSqlite,
} from './plan.js'
import type { FaultKind, WorldPlan } from './plan.js'
import { campaignEvents, livenessEvents, Report } from './report.js'
import { WorldThread } from './world-thread.js'

const usage = `npm run sim:world -- [--seed N [--journal FILE] | --seeds COUNT [--first-seed N] [--step KIND] [--database] [--first]] [--repeat FAULT | --database-storms | --liveness | --backups | --standby | --sleep] [--one-node] [--no-sqlite] [--jobs N]
       npm run sim:world -- --crash-points [--procedure NAME] [--every N] [--from N] [--to N] [--journal FILE] [--jobs N]`

const seedFlags = ['seed', 'seeds', 'first-seed', 'step', 'repeat'] as const
const planFamilies = ['database-storms', 'liveness', 'backups', 'standby', 'sleep'] as const
const crashPointFlags = ['procedure', 'from', 'to', 'every'] as const

type Job = (thread: WorldThread) => Promise<void>

// The buffers of simulated files would start several full garbage collections a second. These flags are those of Node.js 24.
if (process.versions.v8.startsWith('13.')) {
  setFlagsFromString('--external-memory-accounted-in-global-limit')
  setFlagsFromString('--initial-old-space-size=512')
}

const options = readOptions()
const report = new Report()
const jobs = (options.hasCrashPoints ? crashPointJobs() : seedJobs()).values()
await Promise.all(Array.from({ length: options.threadCount }, work))
process.exitCode = report.finish(options)

async function work(): Promise<void> {
  let thread: WorldThread | undefined
  try {
    for (const job of jobs) {
      if (options.stopsAtFirst && report.failedCount > 0) return
      await job((thread ??= new WorldThread()))
    }
  } finally {
    await thread?.close()
  }
}

function seedJobs(): Job[] {
  if (!hasDriver) console.log(`SQLite machines run in memory instead; they need ${neededDriver}`)
  return options.seeds.map((seed) => async (thread) => {
    const { repeated, usesSqlite } = options
    const plan = options.hasOneNode ? { ...planOf(seed), nodeCount: 1 } : planOf(seed)
    const result = await thread.run(usesSqlite ? plan : withoutSqlite(plan))
    if (options.journalFile !== undefined) writeFileSync(options.journalFile, result.journal)
    const flags = [`--seed ${seed}`]
    if (repeated !== undefined) flags.push(`--repeat ${repeated}`)
    if (options.hasDatabaseStorms) flags.push('--database-storms')
    if (options.checksLiveness) flags.push('--liveness')
    if (options.checksBackups) flags.push('--backups')
    if (options.checksStandby) flags.push('--standby')
    if (options.checksSleep) flags.push('--sleep')
    if (options.hasOneNode) flags.push('--one-node')
    if (!usesSqlite) flags.push('--no-sqlite')
    report.add(`seed ${seed}`, flags.join(' '), result)
  })
}

function planOf(seed: number): WorldPlan {
  const { repeated, hasDatabaseStorms } = options
  if (options.checksLiveness) return drawLivenessPlan(seed)
  if (options.checksBackups) return drawBackupPlan(seed)
  if (options.checksStandby) return drawStandbyPlan(seed)
  if (options.checksSleep) return drawSleepPlan(seed)
  if (hasDatabaseStorms) return drawDatabaseStorm(seed)
  return repeated === undefined ? drawWorldPlan(seed) : drawRepeatedFault(seed, repeated)
}

/** Each job goes on until its procedure ends without reaching the next file operation. */
function crashPointJobs(): Job[] {
  const { procedureNames, from, to, every } = options
  return procedureNames.flatMap((procedure) =>
    interruptions.map((kind) => async (thread) => {
      for (let nth = from; nth <= to; nth += every) {
        const result = await thread.run(crashPointPlan({ procedure, kind, nth }))
        if (options.journalFile !== undefined && result.failures.length > 0) {
          writeFileSync(options.journalFile, result.journal)
        }
        const flags = `--crash-points --procedure ${procedure} --from ${nth} --to ${nth}`
        const isReached = result.events.some((event) => event.startsWith(kind))
        const name = `${procedure}, ${kind} ${nth}`
        report.add(isReached ? name : `${name} (not reached: uninterrupted run)`, flags, result)
        if (!isReached) return
      }
    }),
  )
}

function readOptions() {
  try {
    return parseOptions()
  } catch (error) {
    console.error(`${describeError(error)}\nusage: ${usage}`)
    process.exit(2)
  }
}

function hasDatabase(seed: number): boolean {
  const { storage, migration } = drawWorldPlan(seed)
  return (migration?.storage ?? storage) === 'database'
}

function parseFlags() {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean', default: false }] as const
  return parseArgs({
    options: {
      seed: text,
      seeds: text,
      'first-seed': text,
      jobs: text,
      every: text,
      from: text,
      to: text,
      journal: text,
      procedure: text,
      step: text,
      repeat: text,
      first: flag,
      database: flag,
      'database-storms': flag,
      liveness: flag,
      backups: flag,
      standby: flag,
      sleep: flag,
      'one-node': flag,
      'no-sqlite': flag,
      'crash-points': flag,
    },
  }).values
}

/** Fewer seeds than these may miss a case by chance. */
function requiredOf(values: ReturnType<typeof parseFlags>, seedCount: number): readonly string[] {
  if (values['database-storms']) return seedCount >= 7 ? databaseCases : []
  if (values.backups || values.standby || values['one-node']) return []
  if (values.sleep) return seedCount >= 50 ? sleepEvents : []
  if (values.liveness) return seedCount >= 100 ? livenessEvents : []
  const isFiltered = values.database || (values.step ?? values.repeat) !== undefined
  return !isFiltered && seedCount >= 300 ? campaignEvents : []
}

function parseOptions() {
  const values = parseFlags()
  const count = (name: keyof typeof values, usual: number): number => {
    const value = String(values[name] ?? usual)
    if (/^[1-9]\d{0,8}$/.test(value)) return Number(value)
    throw new Error(`--${name} is "${value}"; it must be a whole number from 1 to 999999999`)
  }
  if (values.seed !== undefined && (values.seeds ?? values['first-seed']) !== undefined) {
    throw new Error('--seed cannot be combined with --seeds or --first-seed')
  }
  if (values.journal !== undefined && values.seed === undefined && !values['crash-points']) {
    throw new Error('--journal needs --seed')
  }
  if (values['one-node'] && !values.liveness && !values.backups) {
    throw new Error('--one-node needs --liveness or --backups')
  }
  const foreign = values['crash-points'] ? seedFlags : crashPointFlags
  const stray = foreign.find((name) => values[name] !== undefined)
  if (stray !== undefined) {
    const relation = values['crash-points'] ? 'cannot be combined with' : 'needs'
    throw new Error(`--${stray} ${relation} --crash-points`)
  }
  if (values.journal !== undefined) accessSync(path.dirname(values.journal), constants.W_OK)
  if (count('from', 1) > count('to', 999_999_999)) throw new Error('--from must not be above --to')
  const names = Object.keys(procedures) as ProcedureName[]
  const procedureNames = names.filter((name) => name === (values.procedure ?? name))
  if (procedureNames.length === 0) throw new Error(`--procedure must be one of ${names.join(', ')}`)
  const first = count('seed', count('first-seed', 1))
  const length = values.seed === undefined ? count('seeds', 10) : 1
  const { step, repeat } = values
  if (repeat !== undefined && !(repeat in faultRules)) {
    throw new Error(`--repeat must be one of ${Object.keys(faultRules).join(', ')}`)
  }
  const hasDatabaseStorms = values['database-storms']
  const [family, otherFamily] = planFamilies.filter((name) => values[name])
  const isFiltered = values.database || values['crash-points'] || (step ?? repeat) !== undefined
  if (otherFamily !== undefined)
    throw new Error(`--${family} cannot be combined with --${otherFamily}`)
  if (family !== undefined && isFiltered) {
    throw new Error(
      `--${family} cannot be combined with --database, --step, --repeat or --crash-points`,
    )
  }
  const kinds: readonly string[] = [...stepKinds, ...Object.keys(faultRules)]
  if (step !== undefined && !kinds.includes(step)) {
    throw new Error(`--step must be one of ${kinds.join(', ')}`)
  }
  const hasStep = (seed: number): boolean =>
    step === undefined || drawWorldPlan(seed).steps.some(({ kind }) => kind === step)
  return {
    seeds: Array.from({ length }, (_, offset) => first + offset)
      .filter(hasStep)
      .filter((seed) => !values.database || hasDatabase(seed)),
    required: requiredOf(values, length),
    hasDatabaseStorms,
    checksLiveness: values.liveness,
    checksBackups: values.backups,
    checksSleep: values.sleep,
    checksStandby: values.standby,
    hasOneNode: values['one-node'],
    repeated: repeat as FaultKind | undefined,
    threadCount: count('jobs', availableParallelism()),
    journalFile: values.journal,
    usesSqlite: hasDriver && !values['no-sqlite'],
    stopsAtFirst: values.first,
    hasCrashPoints: values['crash-points'],
    procedureNames,
    ...{ from: count('from', 1), to: count('to', 999_999_999), every: count('every', 1) },
  }
}
