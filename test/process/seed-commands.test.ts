import { spawn } from 'node:child_process'
import test from 'ava'

import { clustor, DevCluster, ended } from '../cluster/command.js'
import { readProjectFile } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('the commands of test/docs/operator-commands.txt work, in their order', async (t) => {
  const cwd = temporaryDirectory(t)
  await clustor(['keys', 'create', 'keys.json'], { cwd })
  const cluster = await DevCluster.start(['--data', 'data', '--keys', 'keys.json'], { cwd })
  t.teardown(() => cluster.interrupt())
  const env = { ...process.env, ADMIN: cluster.ready.nodes[0]?.admin }
  const environment = { CLUSTOR_ENDPOINTS: cluster.endpoints[1] ?? '' }
  const lines = readProjectFile('test/docs/operator-commands.txt').trim().split('\n')

  const failed: string[] = []
  for (const line of lines) {
    const [program, ...words] = line.split(' ')
    const { code, stdout, stderr } = await (program === 'clustor'
      ? clustor(words, { cwd, environment })
      : ended(spawn(`${line} --silent --fail-with-body`, { shell: true, env })))
    if (code !== 0 || stdout === '') failed.push(`${line}: ${code} ${stdout}${stderr}`)
  }

  t.deepEqual(failed, [])
})
