import { existsSync } from 'node:fs'
import { relative } from 'node:path'
import { parseArgs } from 'node:util'
import { listScripts, runScript, type Mode, type ScriptResult } from './runner.js'

const usage = 'usage: npm run conformance -- [--dir DIR]... [--mode protocol|exact]'

const { values } = parseArgs({
  options: {
    dir: { type: 'string', multiple: true },
    mode: { type: 'string', default: 'protocol' },
  },
})

// The scripts are etcd's, and stay outside the repository.
const suite = process.env['CONFORMANCE_DIR'] ?? ''

process.exitCode = main(values.dir ?? (suite === '' ? [] : [suite]), values.mode)

function main(directories: readonly string[], mode: string): number {
  if (mode !== 'protocol' && mode !== 'exact') return refuse(`unknown mode ${mode}\n${usage}`)
  if (directories.length === 0) return skip()
  const missing = directories.find((directory) => !existsSync(directory))
  if (missing !== undefined) return refuse(`no directory ${missing}\n${usage}`)
  const files = directories.flatMap(listScripts)
  if (files.length === 0) return refuse(`no scripts found; name them with --dir\n${usage}`)
  return runAll(files, mode)
}

function skip(): number {
  console.log(
    '- [skip] the scripts of etcd-io/raft (needs their folder in CONFORMANCE_DIR or --dir)',
  )
  console.log('0 passed, 0 failed, 1 skipped')
  return 0
}

function runAll(files: readonly string[], mode: Mode): number {
  const results = files.map((file) => runScript(file, mode))
  for (const result of results) report(result)
  const failed = results.filter(({ divergence }) => divergence !== undefined).length
  console.log(`${results.length - failed} passed, ${failed} failed`)
  return failed === 0 ? 0 : 1
}

function report({ file, divergence }: ScriptResult): void {
  const name = relative(process.cwd(), file)
  if (divergence === undefined) {
    console.log(`ok    ${name}`)
    return
  }
  const { line, command, expected, actual } = divergence
  console.log(`FAIL  ${name}:${line} ${command}\n  expected: ${expected}\n  actual:   ${actual}`)
}

function refuse(message: string): number {
  console.error(message)
  return 2
}
