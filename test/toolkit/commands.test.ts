import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { didYouMeanKey, formatTable, replaceFile, shellWord } from '../../src/service.js'

const urlOf = (file: string): string => JSON.stringify(new URL(file, import.meta.url))

/** The arguments of Node.js for a program whose only command runs `body`. */
const programWith = (body: string): string[] => [
  '--input-type=module',
  '-e',
  `import { Command } from 'commander'; import { runProgram } from ${urlOf('../../src/toolkit/run-program.js')}; import { formatTable } from ${urlOf('../../src/toolkit/table.js')}; await runProgram(new Command().action(async () => { ${body} }), { words: [], describe: (error) => 'failed: ' + error.message })`,
]

const printsControls = programWith(
  String.raw`console.log('%s\x1b[2J\r\x9b'); console.log(formatTable([['a\nb', 'c'], ['d', 'e']], 2)); throw new Error('no \x1b]0;title\x07')`,
)

const isWindows = process.platform === 'win32'
const hasScript = spawnSync('script', ['--version']).status === 0
const terminalTest = hasScript ? test : test.skip
const needs = hasScript ? '' : ' (needs script from util-linux)'

terminalTest(
  `a terminal gets control characters escaped in lines, tables and errors${needs}`,
  (t) => {
    const command = [process.execPath, ...printsControls].map(shellWord).join(' ')

    const { stdout, status } = spawnSync('script', ['-qec', command, '/dev/null'])

    t.deepEqual(String(stdout).trimEnd().split('\r\n'), [
      String.raw`%s\u001b[2J\u000d\u009b`,
      String.raw`a\u000ab  c`,
      'd         e',
      String.raw`failed: no \u001b]0;title\u0007`,
    ])
    t.is(status, 1)
  },
)

test('a pipe gets the exact text', (t) => {
  const { stdout, stderr, status } = spawnSync(process.execPath, printsControls)

  t.true(String(stdout).startsWith('%s\x1b[2J\r\x9b\na\nb'))
  t.is(String(stderr), 'failed: no \x1b]0;title\x07\n')
  t.is(status, 1)
})

test('a reader that leaves ends the program without an error', async (t) => {
  const child = spawn(process.execPath, programWith(`setInterval(() => console.log('line'), 1)`))
  t.teardown(() => child.kill())
  const [exited, errors] = [once(child, 'exit'), text(child.stderr)]

  await once(child.stdout, 'data')
  child.stdout.destroy()

  t.deepEqual(await exited, [0, null])
  t.is(await errors, '')
})

test('a table aligns wide characters and short rows', (t) => {
  t.is(formatTable([['東京', 'a'], ['Köln1', 'b'], ['x']], 2), '東京   a\nKöln1  b\nx')
})

const shellTest = isWindows ? test.skip : test

shellTest(`a shell reads a quoted word back${isWindows ? ' (needs sh)' : ''}`, (t) => {
  const words = ['', 'a b', "it's", '$(echo x)`echo y`', 'a\\b', 'a\\\\', "\\'", '*', '~', '-x']
  const command = `printf '%s\\n' ${words.map(shellWord).join(' ')}`

  t.is(String(execFileSync('sh', ['-c', command])), `${words.join('\n')}\n`)
  t.is(shellWord('a\x1b\n'), "'a??'")
})

test('a misspelt or misplaced key gets a suggestion', (t) => {
  const keys = ['api.listen', 'metrics.listen', 'storage.data_dir']

  t.is(didYouMeanKey('metrics.lisen', keys), '; did you mean metrics.listen?')
  t.is(didYouMeanKey('data_dir', keys), '; did you mean storage.data_dir?')
  t.is(
    didYouMeanKey('telemetry_server.listen', keys),
    '; did you mean api.listen or metrics.listen?',
  )
  t.is(didYouMeanKey('colour', keys), '')
})

test('overlapping replacements of a file all succeed, and the last one stays', async (t) => {
  const directory = await mkdtemp(path.join(tmpdir(), 'clustor-replace-'))
  t.teardown(() => rm(directory, { recursive: true }))
  const file = path.join(directory, 'file')

  await Promise.all(['a long first text', 'second', 'last'].map((each) => replaceFile(file, each)))

  t.is(await readFile(file, 'utf8'), 'last')
  t.deepEqual(await readdir(directory), ['file'])
})
