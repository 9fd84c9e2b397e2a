/** `npm run campaign`: random operator actions on real clusters (docs/reference/test-tools.md). */
import { parseArgs } from 'node:util'

import { processHost } from './host.js'
import { describeStep, drawPlan } from './plan.js'
import type { Plan } from './plan.js'
import { runSeed } from './run-seed.js'
import type { SeedResult } from './run-seed.js'
import { describeError } from './violation.js'

const usage =
  'npm run campaign -- [--seed N | --seeds COUNT [--first-seed N]] [--steps N] [--build PATH] [--jobs N] [--plan]'

const options = await readOptions().catch((error: unknown) => {
  console.error(`${describeError(error)}\nusage: ${usage}`)
  process.exit(2)
})
const plans = options.seeds.map((seed) => drawPlan(seed, options.stepCount))
if (options.printsPlans) for (const plan of plans) console.log(formatPlan(plan, []))
else await runCampaign()

async function readOptions() {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: {
      seed: text,
      seeds: text,
      'first-seed': text,
      steps: text,
      build: text,
      jobs: text,
      plan: { type: 'boolean' },
    },
  })
  const count = (flag: Exclude<keyof typeof values, 'build' | 'plan'>, usual: number): number => {
    const value = values[flag] ?? String(usual)
    if (/^[1-9]\d{0,8}$/.test(value)) return Number(value)
    throw new Error(`--${flag} is "${value}"; it must be a whole number from 1 to 999999999`)
  }
  if (values.seed !== undefined && (values.seeds ?? values['first-seed']) !== undefined) {
    throw new Error('--seed cannot be combined with --seeds or --first-seed')
  }
  const first = count('seed', count('first-seed', 1))
  const length = values.seed === undefined ? count('seeds', 10) : 1
  return {
    seeds: Array.from({ length }, (_, offset) => first + offset),
    stepCount: count('steps', 6),
    jobCount: count('jobs', 1),
    printsPlans: values.plan === true,
    buildFlag: values.build === undefined ? '' : ` --build ${values.build}`,
    host: await processHost(values.build),
  }
}

async function runCampaign(): Promise<void> {
  // A paused node does not notice that its parent has gone, so it has to be killed.
  const exiting = new AbortController()
  process.once('exit', () => exiting.abort())
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130))
  const counts = { passed: 0, failed: 0, skipped: 0 }
  const queue = plans.values()
  const work = async (): Promise<void> => {
    for (const plan of queue) {
      const result = await runSeed(options.host, plan, exiting.signal)
      counts[result.outcome] += 1
      report(plan, result)
    }
  }
  await Promise.all(Array.from({ length: Math.min(options.jobCount, plans.length) }, work))
  const summary = `${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped\n`
  // The checks of a failed seed may still be waiting for their deadlines.
  process.stdout.write(summary, () => process.exit(counts.failed === 0 ? 0 : 1))
}

function report(plan: Plan, result: SeedResult): void {
  const { outcome, seconds, appliedCount, notes, problems, journalFile } = result
  const steps = `${appliedCount} of ${plan.steps.length} steps`
  console.log(`seed ${plan.seed} ${outcome} in ${seconds.toFixed(0)} s, ${steps}`)
  if (outcome !== 'failed') return
  console.log(formatPlan({ ...plan, steps: plan.steps.slice(0, notes.length) }, notes))
  for (const problem of problems) console.log(`  problem: ${problem}`)
  console.log(`  logs: ${journalFile}`)
  const flags = `--seed ${plan.seed} --steps ${plan.steps.length}${options.buildFlag}`
  console.log(`  replay: npm run campaign -- ${flags}`)
}

function formatPlan({ seed, founding, nodeCount, steps }: Plan, notes: readonly string[]): string {
  const how = founding === 'table' ? 'a members table' : 'one node and --join'
  const lines = steps.map((step, position) => {
    const note = notes[position] === undefined ? '' : ` [${notes[position]}]`
    return `    ${position + 1}. ${describeStep(step)}${note}`
  })
  return [`  plan of seed ${seed}: ${nodeCount} nodes, founded by ${how}`, ...lines].join('\n')
}
