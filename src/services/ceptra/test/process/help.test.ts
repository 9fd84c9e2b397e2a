import test from 'ava'
import { examples } from '../../cli/help.js'
import { Cluster } from '../support/cluster.js'
import { readPage } from '../support/pages.js'
import { packageFolder, run } from '../support/run.js'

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

test('every example runs', async (t) => {
  const cluster = await Cluster.prepare(t, { count: 1 })
  Object.assign(cluster.env(), { CEPTRA_BACKUP_TO: `${cluster.folder}/backup` })
  await cluster.startNodes(['n1'], { peers: [] })
  await cluster.write(
    'quakes-v2.yaml',
    readPage('examples/quakes.yaml').replace('def_version: 1', 'def_version: 2'),
  )
  await cluster.write('spec.json', {
    cp_quorum: 1,
    partitions: ['p0'],
    pods: [{ name: 'n1', ordinal: 0, ready: true }],
  })
  await cluster.must('n1', `ln -s "${packageFolder}telemetry" .`)

  // These run until they are ended: the node above is one, and the README and the runbook have the others.
  const servers = ['ceptra dev', 'ceptra start', 'ceptra start --role=standalone']
  for (const example of examples.filter((line) => !servers.includes(line))) {
    const [alert] = await cluster.client().events(1)
    await t.notThrowsAsync(cluster.must('n1', example.replace('ALERT_ID', alert?.event.id ?? '')))
  }
})

for (const [line, expected] of [
  ['ceptra settings ro', 'rollback'],
  ['dr_cutover run --on', '--on-route'],
  ['bootstrapper pr', 'pre-stop'],
] as const) {
  test(`bash completes ${line}`, async (t) => {
    const [name = '', ...words] = line.split(' ')

    const { stdout } = await run(
      `source <(${name} completion bash); COMP_WORDS=(${line}); COMP_CWORD=${words.length}; _${name}; echo "\${COMPREPLY[@]}"`,
    )

    t.is(stdout.trim(), expected)
  })
}
