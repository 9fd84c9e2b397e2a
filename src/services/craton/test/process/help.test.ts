import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const programs = readdirSync(path.join(root, 'bin')).map((file) => path.basename(file, '.mjs'))
const helps = new Map(programs.flatMap(helpsBelow))

test('the help of every program and command ends with examples of it', (t) => {
  t.true(helps.has('craton-admin projection rebuild'))
  for (const [command, help] of helps) t.regex(help, new RegExp(`\nExamples:\n.*${command}`))
})

for (const [asked, line, expected] of [
  ['completion', 'craton-admin cluster wa', 'wait-healthy'],
  ['completion', 'craton-admin -t shop projection status --te', '--tenant'],
  ['completion', 'craton-backup stream --m', '--max-lag'],
  ['--completion', 'craton-server --f', '--force-recover'],
  ['--completion', 'craton-restore --s', '--source'],
] as const) {
  test(`bash completes ${line}`, (t) => {
    const [name = '', ...words] = line.split(' ')
    const script = `eval "$(node bin/${name}.mjs ${asked} bash)"; COMP_WORDS=(${line}); COMP_CWORD=${words.length}; _${name}; echo "\${COMPREPLY[@]}"`

    t.is(execFileSync('bash', ['-c', script], { cwd: root, encoding: 'utf8' }).trim(), expected)
  })
}

function helpsBelow(command: string): (readonly [command: string, help: string])[] {
  const [program = '', ...words] = command.split(' ')
  const file = path.join(root, 'bin', `${program}.mjs`)
  const help = execFileSync(process.execPath, [file, ...words, '--help'], { encoding: 'utf8' })
  const [, listed = ''] = /\nCommands:\n([^]*?)\n(\n|$)/.exec(help) ?? []
  const names = listed.match(/(?<=^ {2})(?!help)[a-z-]+/gm) ?? []
  return [[command, help], ...names.flatMap((name) => helpsBelow(`${command} ${name}`))]
}
