import { once } from 'node:events'
import path from 'node:path'
import { createInterface } from 'node:readline'
import test from 'ava'

import { freeAddresses } from '../../src/testing/loopback.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { clustor, DevCluster, startCommand } from '../cluster/command.js'

const firstLine = async (child: ReturnType<typeof startCommand>): Promise<string> => {
  const [line] = (await once(
    createInterface({ input: child.stdout ?? process.stdin }),
    'line',
  )) as [string]
  return line
}

test('clustor shell runs one line after the other, each with the flags of the shell', async (t) => {
  const cluster = await DevCluster.start(['--nodes', '1'])
  t.teardown(() => cluster.interrupt())
  const input = 'put greeting "hello world"\nget greeting\nuse nowhere\nget greeting\nwrong\n'

  const { stdout, stderr, code } = await cluster.run(['shell'], { input })

  t.regex(stdout, /^greeting has version \d+\nhello world\n$/)
  t.regex(stderr, /there is no partition nowhere/)
  t.regex(stderr, /unknown command 'wrong'/)
  t.is(code, 2)
})

test('clustor console is the way to a console behind certificates, for who knows its address', async (t) => {
  const at = (name: string): string => path.join(directory, name)
  const directory = temporaryDirectory(t)
  const [listen = '', clientListen = '', admin = ''] = await freeAddresses(3)
  await clustor(['security', 'init-ca', '--cluster', 'shop', '--out', at('ca')])
  for (const who of ['node/n1', 'observer/wall']) {
    await clustor(['security', 'issue', '--ca', at('ca'), '--as', who, '--out', at(who)])
  }
  const node = startCommand([
    'start',
    '--cluster=shop',
    '--node-id=n1',
    `--data-dir=${at('data')}`,
    `--members=n1=${listen}/${clientListen}`,
    `--identity=${at('node/n1')}`,
    `--admin-listen=${admin.replace('127.0.0.1', '0.0.0.0')}`,
  ])
  t.teardown(() => node.kill('SIGKILL'))
  await firstLine(node)
  const flags = [`--endpoints=${clientListen}`, `--identity=${at('observer/wall')}`]
  const proxy = startCommand(['console', '--json', ...flags])
  t.teardown(() => proxy.kill('SIGKILL'))

  const { console: url } = JSON.parse(await firstLine(proxy)) as { console: string }

  t.regex(await (await fetch(url)).text(), /<title>clustor/)
  const facts = await fetch(url.replace(/console$/, 'clustor/v1/cluster'))
  t.like(await facts.json(), { cluster: 'shop', seenThrough: 'n1' })
  t.is((await fetch(new URL('/console', url))).status, 404)
  t.is((await fetch(url, { method: 'POST' })).status, 404)
})
