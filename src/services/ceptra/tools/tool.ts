import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import { finishHelp } from '../cli/help.js'
import { messageOf } from '../errors.js'

/** Runs a tool: wrong usage ends with 2, anything that goes wrong with 1 and a sentence. */
export async function runTool(program: Command): Promise<void> {
  finishHelp(program)
  program.exitOverride().showHelpAfterError()
  for (const command of program.commands) command.exitOverride().showHelpAfterError()
  try {
    await program.parseAsync()
  } catch (error) {
    if (error instanceof Error && 'exitCode' in error) {
      process.exitCode = error.exitCode === 0 ? 0 : 2
      return
    }
    process.stderr.write(`error: ${messageOf(error)}\n`)
    process.exitCode = 1
  }
}

/** @throws naming the file. */
export function readJson(file: string): unknown {
  try {
    return JSON.parse(readFileSync(file, 'utf8').trim()) as unknown
  } catch (cause) {
    throw new Error(`${file} cannot be read as JSON: ${messageOf(cause)}`, { cause })
  }
}
