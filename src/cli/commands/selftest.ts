import type { Command } from 'commander'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'

interface SelfTestFlags {
  readonly out?: string
  readonly json?: true
}

/** `clustor selftest`: whether this installation works on this machine. */
export function addSelfTest(program: Command, context: CommandContext): void {
  program
    .command('selftest')
    .description('check that this installation works')
    .option('--out <directory>', 'write the protocol catalog to this directory')
    .option('--json', 'print JSON')
    .action((flags: SelfTestFlags) => run(flags, context))
}

async function run({ out, json }: SelfTestFlags, context: CommandContext): Promise<void> {
  const { output } = context
  const { selfTest, writeCatalog } = await import('../self-test.js')
  if (out !== undefined) await writeCatalog(out)
  const outcomes = await selfTest()
  const passed = outcomes.filter((outcome) => outcome.passed).length
  const report = { total: outcomes.length, passed, outcomes }
  if (passed < outcomes.length) context.exitCode = exitCodes.failed
  if (json) {
    output.json(report)
    return
  }
  for (const { name, requirement, reason, durationMs } of outcomes) {
    const found = reason === null ? `ok, ${durationMs} ms` : `failed: ${reason}`
    output.line(`${name}: ${requirement}: ${found}`)
  }
}
