import { readFileSync } from 'node:fs'
import { runProgram } from 'clustor/service'
import type { Command } from 'commander'
import { finishHelp } from '../cli/help.js'
import { messageOf } from '../errors.js'

/** Runs a tool: wrong usage ends with 2, anything that goes wrong with 1 and a sentence. */
export async function runTool(program: Command): Promise<void> {
  finishHelp(program)
  for (const command of [program, ...program.commands]) {
    command
      .showHelpAfterError()
      .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
  }
  await runProgram(program, { describe: (error) => `error: ${messageOf(error)}` })
}

/** @throws naming the file. */
export function readJson(file: string): unknown {
  try {
    return JSON.parse(readFileSync(file, 'utf8').trim()) as unknown
  } catch (cause) {
    throw new Error(`${file} cannot be read as JSON: ${messageOf(cause)}`, { cause })
  }
}
