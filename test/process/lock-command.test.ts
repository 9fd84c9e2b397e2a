import { spawn, spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

import test from 'ava'

import { TestProcess, until } from '../../src/testing.js'
import { DevCluster, startCommand } from '../cluster/command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

let cluster: DevCluster

test.before(async () => {
  // With such a variable, the command starts without waiting for its watchdog.
  for (const name of Object.keys(process.env))
    if (/^\d|\W/.test(name)) Reflect.deleteProperty(process.env, name)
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

test('clustor lock passes on a variable whose name no shell accepts', async (t) => {
  const words = ['lock', 'dotted', ...cluster.endpoints, '--', 'printenv', 'app.profile']
  const child = startCommand(words, { environment: { 'app.profile': 'blue' } })

  t.like(await new TestProcess(child).finish(), { code: 0, stdout: 'blue\n' })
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

const hasScript = spawnSync('script', ['--version']).status === 0
const terminalTest = hasScript ? test : test.skip
const needs = hasScript ? '' : ' (needs script from util-linux)'

/** Runs a shell script on a pseudo-terminal. */
function inTerminal(script: string): TestProcess {
  const env = {
    ...process.env,
    SHELL: '/bin/sh',
    NODE: process.execPath,
    MAIN: fileURLToPath(new URL('../../src/cli/main.js', import.meta.url)),
    CLUSTOR_ENDPOINTS: cluster.endpoints[1],
  }
  const command = `clustor() { "$NODE" "$MAIN" "$@"; }; ${script}`
  return new TestProcess(spawn('script', ['-qec', command, '/dev/null'], { env }))
}

terminalTest(`a locked command can use the terminal, and gives it back${needs}`, async (t) => {
  const command = 'echo ask; read a </dev/tty; kill -STOP $$; echo "got $a" >&2; exec sleep 600'
  const terminal = inTerminal(
    `clustor lock tty -- sh -c '${command}'; echo "code $?"; read b; echo "then $b"
     clustor lock tty --try -- no-such-program; echo "missing $?"`,
  )

  await terminal.printed(/ask/)
  terminal.child.stdin!.write('secret\n')
  await terminal.printed(/got secret/)
  terminal.child.stdin!.write('\x1a\x03')
  await terminal.printed(/code \d+/)
  terminal.child.stdin!.write('more\n')
  await terminal.printed(/missing \d+/)

  t.regex((await terminal.finish()).stdout, /code 130.*then more.*missing 127/s)
})

terminalTest(`a command on a terminal is killed when its lock is lost${needs}`, async (t) => {
  const command = 'trap "" TERM HUP; sleep 600 & echo "$CLUSTOR_LOCK_TOKEN $!"; wait'
  const terminal = inTerminal(`clustor lock tty-lost -- sh -c '${command}'; echo "code $?"`)
  const [, token = '', pid = ''] = await terminal.printed(/(\d+) (\d+)/)

  await cluster.run(['lease', 'revoke', token])

  await terminal.printed(/code \d+/)
  t.regex((await terminal.finish()).stdout, /ERR_LOCK_LOST.*code 1\s/s)
  await until(() => !isRunning(pid))
})

terminalTest(`stored control characters reach a pipe, but not a terminal${needs}`, async (t) => {
  const [key, value] = ['esc/\x1b[2J', '\x1b]0;title\x07\u009b\ré']
  await cluster.run(['put', key, value])

  const terminal = inTerminal(
    `clustor scan esc/; clustor watch esc/ --after 0 --limit 1 --json
     clustor get "$(clustor scan esc/ --keys)"; echo end`,
  )
  await terminal.printed(/end/)

  const { stdout } = await terminal.finish()
  t.notRegex(stdout.replaceAll('\r\n', ''), /(?!\t)\p{Cc}/u)
  t.is(stdout.split('\\u001b]0;title\\u0007\\u009b').length - 1, 3)
  t.is((await cluster.run(['scan', 'esc/'])).stdout, `${key}\t${value}\n`)
})
