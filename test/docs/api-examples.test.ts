// The examples of the smaller entries of the API reference, run against the package as a user has it.
import { execFile } from 'node:child_process'
import path from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'

import { KeyValueMachine, Node } from '../../src/index.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const execute = promisify(execFile)
const example = (name: string): string => path.resolve('docs', 'examples', name)

test('docs/examples/barrier.mjs passes its barrier', async (t) => {
  const [address = ''] = await freeAddresses(1)
  const env = { ...process.env, FIRST_PORT: address.split(':')[1] }

  const { stdout } = await execute(process.execPath, [example('barrier.mjs')], {
    cwd: temporaryDirectory(t),
    env,
  })

  t.is(stdout, 'Pending\nPassed\n')
})

test('docs/examples/certificates.mjs issues a valid certificate', async (t) => {
  const { stdout } = await execute(process.execPath, [example('certificates.mjs')], {
    cwd: temporaryDirectory(t),
  })

  t.is(stdout, 'OK URI:spiffe://shop/node/n1 DNS:n1.example.com\n')
})

test('docs/examples/inspect-backup.mjs finds a backup intact', async (t) => {
  const directory = temporaryDirectory(t)
  const backupTo = path.join(directory, 'backup')
  const [listen = ''] = await freeAddresses(1)
  const node = await Node.open({
    cluster: 'shop',
    nodeId: 'n1',
    dataDir: path.join(directory, 'n1'),
    listen,
    clientListen: 'none',
    machines: { store: () => new KeyValueMachine() },
    backupTo,
  })
  try {
    const partition = await node.whenOpen('default')
    await node.keyValue('default').put('greeting', 'hello')
    await partition.snapshots.backUp()
  } finally {
    await node.close()
  }

  const { stdout } = await execute(process.execPath, [example('inspect-backup.mjs'), backupTo])

  t.regex(stdout, /^default: [1-9]\d* objects, intact up to [1-9]\d*\n$/)
})

test('docs/examples/completion.mjs prints a script that completes its flags', async (t) => {
  const complete = `eval "$("$0" "$1" completion bash)"
    COMP_WORDS=(shop orders --unp); COMP_CWORD=2; _shop; echo $COMPREPLY`

  const { stdout } = await execute('bash', [
    '-c',
    complete,
    process.execPath,
    example('completion.mjs'),
  ])

  t.is(stdout, '--unpaid\n')
})
