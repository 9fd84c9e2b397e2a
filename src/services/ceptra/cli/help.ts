import { completionScript, shells } from 'clustor/completion'
import type { Shell } from 'clustor/completion'
import { addExamples } from 'clustor/service'
import type { Command } from 'commander'
import { Argument } from 'commander'

/** Each stands in the help of the commands that it calls. A test types them in this order. */
export const examples = [
  'ceptra dev',
  'ceptra start',
  'ceptra start --role=standalone',
  'ceptra check examples/quakes.yaml',
  'ceptra define examples/quakes.yaml',
  'ceptra load data/earthquakes.ndjson',
  `echo '{"id":"o1","amount":5000}' | ceptra load -`,
  'ceptra events --limit 5',
  'ceptra why ALERT_ID',
  'ceptra why --rule earthquake_cluster --event us2000crkq',
  'ceptra late',
  'ceptra undelivered',
  'ceptra backtest quakes-v2.yaml',
  'ceptra backtest examples/quakes.yaml --events data/earthquakes.ndjson --json',
  'ceptra define quakes-v2.yaml && ceptra abort quakes',
  'ceptra define quakes-v2.yaml && ceptra activate quakes',
  'ceptra status',
  'ceptra digest',
  'ceptra reset-clock quakes',
  'ceptra remove quakes',
  'ceptra settings show',
  'ceptra settings set dedup_window_ms=7200000',
  'ceptra settings history',
  'ceptra settings rollback 1',
  'ceptra freeze p0',
  'dr_cutover plan --to madrid --route https://madrid.example:26020 > plan.json',
  'dr_cutover validate plan.json',
  'dr_cutover run plan.json > report.json',
  'ceptra thaw p0',
  'bootstrapper plan spec.json',
  'bootstrapper plan spec.json --apply',
  'bootstrapper pre-stop',
  'bootstrapper pre-stop spec.json n1 n1 41',
  'telemetry_guard --catalog telemetry/catalog.json',
  'spec_sync --check',
  ...['ceptra', 'dr_cutover', 'bootstrapper'].map((name) => `eval "$(${name} completion bash)"`),
]

const firstSteps = /^ceptra (dev|define examples|load data|why ALERT)/

/** Adds `completion` to a program with commands, and examples to every help. To be called when all commands are there. */
export function finishHelp(program: Command): void {
  if (program.commands.length > 0) {
    program
      .command('completion')
      .description('print a shell completion script')
      .addArgument(new Argument('<shell>', 'the shell').choices(shells))
      .action((shell: Shell) => console.log(completionScript(program, shell)))
  }
  addExamples(program, (path) =>
    examples.filter((line) => (path === 'ceptra' ? firstSteps.test(line) : line.includes(path))),
  )
}
