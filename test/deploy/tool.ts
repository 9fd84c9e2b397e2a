import { spawnSync } from 'node:child_process'
import { symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import { packageRoot } from '../house/project.js'
import { findProgram } from '../support/find-program.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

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

/** Checks a program that assigns the content of a file to the types of its schema. */
export function assertCompiles(t: ExecutionContext, program: string): void {
  const folder = temporaryDirectory(t)
  const modules = path.join(packageRoot, 'node_modules')
  const compilerOptions = {
    noEmit: true,
    strict: true,
    skipLibCheck: true,
    lib: ['es5'],
    types: [],
  }
  symlinkSync(modules, path.join(folder, 'node_modules'))
  writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
  writeFileSync(path.join(folder, 'program.ts'), program)
  assertAccepted(t, process.execPath, [path.join(modules, 'typescript-7/bin/tsc'), '-p', folder])
}
