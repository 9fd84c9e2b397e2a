import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'

import test from 'ava'

import { TestProcess, until } from '../../src/testing.js'
import { DevCluster, startCommand } from '../cluster/command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

let cluster: DevCluster

test.before(async () => {
  cluster = await DevCluster.start(['--nodes', '1'])
})
test.after.always(() => cluster.interrupt().then(() => undefined))

const lock = (name: string, flags: string[], ...command: string[]) =>
  new TestProcess(startCommand(['lock', name, ...flags, ...cluster.endpoints, '--', ...command]))

/** A process that has ended and not been reaped counts as gone. */
function isRunning(pid: string): boolean {
  try {
    process.kill(Number(pid), 0)
    const status = `/proc/${pid}/status`
    return !existsSync(status) || !/^State:\s+Z/m.test(readFileSync(status, 'utf8'))
  } catch {
    return false
  }
}

test('clustor lock passes on arguments, input and the exit code, and releases the lock', async (t) => {
  const run = (...command: string[]) => lock('codes', ['--try'], ...command).finish('in')

  const script = 'cat; echo " $1 $CLUSTOR_LOCK_TOKEN"; exit 42'
  const ended = await run('sh', '-c', script, 'sh', '$(date) --json')

  t.is(ended.code, 42)
  t.regex(ended.stdout, /^in \$\(date\) --json \d+\n$/)
  t.is((await run('sh', '-c', 'kill -USR2 $$')).code, 140)
  t.like(await run('no-such-program'), { code: 127 })
})

test('clustor lock passes signals on, and holds the lock until its command has ended', async (t) => {
  const script = 'trap "echo term" TERM; trap "exit 7" INT; echo up; while :; do sleep 0.1; done'
  const holder = lock('signals', ['--ttl', '1min'], 'sh', '-c', script)
  await holder.printed(/up/)

  holder.child.kill('SIGTERM')
  await holder.printed(/term/)
  const other = await lock('signals', ['--try'], 'true').finish()
  holder.child.kill('SIGINT')

  t.is(other.code, 3, other.stderr)
  t.is((await holder.finish()).code, 7)
})

test('clustor lock stops all processes of its command when the lock is lost, also stubborn ones', async (t) => {
  const script = 'trap "" TERM; sleep 600 & echo "$CLUSTOR_LOCK_TOKEN $!"; wait'
  const holder = lock('lost', [], 'sh', '-c', script)
  const [, token = '', pid = ''] = await holder.printed(/(\d+) (\d+)/)

  await cluster.run(['lease', 'revoke', token])

  const { code, stderr } = await holder.finish()
  t.is(code, 1)
  t.regex(stderr, /ERR_LOCK_LOST/)
  await until(() => !isRunning(pid))
})

test('the command ends when clustor lock is killed, and the next one runs after the TTL', async (t) => {
  const marker = path.join(temporaryDirectory(t), 'next')
  const holder = lock('killed', ['--ttl', '4s'], 'sh', '-c', 'echo $$; exec sleep 600')
  const [pid] = await holder.printed(/\d+/)
  const next = lock('killed', [], 'touch', marker)

  await holder.kill('SIGKILL')

  await until(() => !isRunning(pid))
  t.is((await next.finish()).code, 0)
  t.true(existsSync(marker))
})

test('clustor watch shows a transaction and an expiry', async (t) => {
  const words = ['watch', 'w/', '--limit', '3', '--json', ...cluster.endpoints]
  const watch = new TestProcess(startCommand(words))
  await watch.printed(/watching after version/, 'stderr')
  const create = '{"if":[{"key":"w/a","exists":false}],"then":[{"put":"w/a","valueBase64":"/w=="}]}'

  t.is((await cluster.run(['txn', create])).code, 0)
  t.is((await cluster.run(['txn', '-'], { input: create })).code, 1)
  t.is((await cluster.run(['txn', '{"iff":[]}'])).code, 2)
  await cluster.run(['put', 'w/b', 'brief', '--ttl', '200ms'])

  const lines = (await watch.finish()).stdout.trim().split('\n')
  t.like(
    lines.map((line) => JSON.parse(line) as unknown),
    [
      { type: 'put', key: 'w/a', valueBase64: '/w==' },
      { type: 'put', key: 'w/b', value: 'brief' },
      { type: 'delete', key: 'w/b' },
    ],
  )
})
