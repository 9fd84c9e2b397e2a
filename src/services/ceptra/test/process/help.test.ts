import test from 'ava'
import { readPage } from '../support/pages.js'
import { run } from '../support/run.js'

test('the help of every program and command has an example of it', async (t) => {
  const commands = Object.keys((JSON.parse(readPage('package.json')) as { bin: object }).bin)

  for (const command of commands) {
    const { code, stdout } = await run(`${command} --help`)
    const [usage = '', shown = ''] = stdout.split('\nExamples:\n')
    t.is(code, 0)
    t.true(shown.includes(command), command)
    const below = usage.split('\nCommands:\n')[1]?.match(/(?<=^ {2})(?!help)[\w-]+/gm) ?? []
    commands.push(...below.map((name) => `${command} ${name}`))
  }

  t.true(commands.includes('ceptra settings rollback'))
  t.log(`${commands.length} helps`)
})

for (const [line, expected] of [
  ['ceptra settings ro', 'rollback'],
  ['dr_cutover run --on', '--on-route'],
  ['bootstrapper pr', 'pre-stop'],
] as const) {
  test(`bash completes ${line}`, async (t) => {
    const [name = '', ...words] = line.split(' ')

    const { stdout } = await run(
      `eval "$(${name} completion bash)"; COMP_WORDS=(${line}); COMP_CWORD=${words.length}; _${name}; echo "\${COMPREPLY[@]}"`,
    )

    t.is(stdout.trim(), expected)
  })
}
