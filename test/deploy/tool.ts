import { spawnSync } from 'node:child_process'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { findProgram } from '../support/find-program.js'

/** A test that is skipped where a tool is missing. */
export function toolTest(
  program: string,
  title: string,
  body: (t: ExecutionContext) => void | Promise<void>,
): void {
  if (findProgram(program) === null) test.skip(`${title} (needs ${program})`, body)
  else test(title, body)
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
