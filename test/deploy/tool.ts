import { spawnSync } from 'node:child_process'
import type { ExecutionContext } from 'ava'
import { findProgram } from '../support/find-program.js'
import { testNeeding } from '../support/needs.js'

/** A test that is skipped where a tool is missing. */
export function toolTest(
  program: string,
  title: string,
  body: (t: ExecutionContext) => void | Promise<void>,
): void {
  testNeeding(program, findProgram(program) !== null, title, body)
}

/** Runs a tool of the system and checks that it has nothing to say against a file of `deploy`.
 *  @returns what it printed */
export function assertAccepted(
  t: ExecutionContext,
  program: string,
  words: readonly string[],
): string {
  const { status, stdout, stderr } = spawnSync(program, words, { encoding: 'utf8' })
  t.is(status, 0, `${stdout}${stderr}`)
  return `${stdout}${stderr}`
}
