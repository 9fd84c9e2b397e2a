/** `npm run sim:world`: clusters of real nodes in virtual time (docs/reference/test-tools.md). */
import { accessSync, constants, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { setFlagsFromString } from 'node:v8'

import { describeError } from '../../campaign/violation.js'
import { crashPointPlan, procedures } from './crash-points.js'
import type { ProcedureName } from './crash-points.js'
import { databaseCases } from './database-cases.js'
import { sleepEvents } from './faults/tenant-operations.js'
import { interruptions } from './faults/troubles.js'
import { drawWorldPlan } from './generator.js'
import { settingsOf, withoutSqlite } from './plan.js'
import type { WorldPlan } from './plan.js'
import { presets, repeated } from './presets.js'
import { campaignEvents, livenessEvents, Report } from './report.js'
import { allSettings } from './settings.js'
import { faultKinds, isFault, ruleOf, worldStepKinds } from './step-table.js'
import { WorldThread } from './world-thread.js'

const usage = `npm run sim:world -- [--seed N [--journal FILE] | --seeds COUNT [--first-seed N] [--step KIND]… [--setting NAME]… [--database] [--first] [--pairs]] [--swarm | --repeat FAULT | --database-storms | --liveness | --backups | --standby | --sleep] [--one-node] [--no-sqlite] [--strict] [--jobs N]
       npm run sim:world -- --crash-points [--procedure NAME] [--every N] [--from N] [--to N] [--journal FILE] [--jobs N]`

const seedFlags = ['seed', 'seeds', 'first-seed', 'step', 'setting', 'repeat'] as const
const presetFlags = ['swarm', 'database-storms', 'liveness', 'backups', 'standby', 'sleep'] as const
const crashPointFlags = ['procedure', 'from', 'to', 'every'] as const

type Job = (thread: WorldThread) => Promise<void>

// The buffers of simulated files would start several full garbage collections a second.
setFlagsFromString('--external-memory-accounted-in-global-limit')
setFlagsFromString('--initial-old-space-size=512')

const options = readOptions()
const report = new Report(options)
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
  const { preset, repeat, hasOneNode, usesSqlite, isStrict, journalFile } = options
  const flags = [
    ...(repeat === undefined ? [] : [`--repeat ${repeat}`]),
    ...(preset === 'mixed' ? [] : [`--${preset}`]),
    ...(hasOneNode ? ['--one-node'] : []),
    ...(usesSqlite ? [] : ['--no-sqlite']),
    ...(isStrict ? ['--strict'] : []),
  ]
  const plans = options.seeds.map(planOf).filter(isSelected)
  return plans.map((plan) => async (thread) => {
    const result = await thread.run(usesSqlite ? plan : withoutSqlite(plan))
    if (journalFile !== undefined) writeFileSync(journalFile, result.journal)
    report.add(`seed ${plan.seed}`, [`--seed ${plan.seed}`, ...flags].join(' '), result)
  })
}

function planOf(seed: number): WorldPlan {
  const { preset, repeat, hasOneNode } = options
  const choices = repeat === undefined ? presets[preset](seed) : repeated(repeat, seed)
  return drawWorldPlan(hasOneNode ? [choices, { set: { nodeCount: 1 } }] : choices, seed)
}

function isSelected(plan: WorldPlan): boolean {
  const { steps, storage, migration } = plan
  if (options.needsDatabase && (migration?.storage ?? storage) !== 'database') return false
  return (
    options.steps.every((name) => steps.some(({ kind }) => kind === name)) &&
    options.settings.every((name) => settingsOf(plan).some((each) => each === name))
  )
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
      step: { ...text, multiple: true },
      setting: { ...text, multiple: true },
      repeat: text,
      first: flag,
      database: flag,
      'database-storms': flag,
      swarm: flag,
      strict: flag,
      pairs: flag,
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
  if (values.database || (values.step ?? values.setting ?? values.repeat) !== undefined) return []
  if (values.swarm) return seedCount >= 300 ? worldStepKinds : []
  if (values['database-storms']) return seedCount >= 7 ? databaseCases : []
  if (values.backups || values.standby || values['one-node']) return []
  if (values.sleep) return seedCount >= 50 ? sleepEvents : []
  if (values.liveness) return seedCount >= 100 ? livenessEvents : []
  return seedCount >= 300 ? campaignEvents : []
}

function assertAmong(flag: string, given: readonly string[], known: readonly string[]): void {
  if (given.some((name) => !known.includes(name)))
    throw new Error(`--${flag} must be one of ${known.join(', ')}`)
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
  const { step = [], setting = [], repeat } = values
  if (repeat !== undefined && !isFault(repeat)) {
    throw new Error(`--repeat must be one of ${faultKinds.join(', ')}`)
  }
  const needs = repeat === undefined ? [] : (ruleOf(repeat).needs ?? [])
  const lacking = needs.find((name) => ['keys', 'sleep', 'tenants', 'database'].includes(name))
  if (lacking !== undefined) {
    throw new Error(`${repeat} needs the setting ${lacking}; use --swarm --step ${repeat}`)
  }
  const [chosen, otherPreset] = presetFlags.filter((name) => values[name])
  const preset: keyof typeof presets = chosen ?? 'mixed'
  if (otherPreset !== undefined)
    throw new Error(`--${preset} cannot be combined with --${otherPreset}`)
  if (preset !== 'mixed' && (values['crash-points'] || repeat !== undefined))
    throw new Error(`--${preset} cannot be combined with --repeat or --crash-points`)
  assertAmong('step', step, worldStepKinds)
  assertAmong('setting', setting, allSettings)
  return {
    seeds: Array.from({ length }, (_, offset) => first + offset),
    required: requiredOf(values, length),
    preset,
    repeat,
    steps: step,
    settings: setting,
    needsDatabase: values.database,
    hasOneNode: values['one-node'],
    isStrict: values.strict,
    listsPairs: values.pairs,
    threadCount: count('jobs', availableParallelism()),
    journalFile: values.journal,
    usesSqlite: !values['no-sqlite'],
    stopsAtFirst: values.first,
    hasCrashPoints: values['crash-points'],
    procedureNames,
    ...{ from: count('from', 1), to: count('to', 999_999_999), every: count('every', 1) },
  }
}
