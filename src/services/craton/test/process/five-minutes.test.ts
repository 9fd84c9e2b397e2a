import { execFile } from 'node:child_process'
import { open, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'
import { freePorts } from 'clustor/testing'
import { Bench, data } from './harness.js'

const execute = promisify(execFile)

test('the five minutes of the README: load, ask, prove, and find a changed byte', async (t) => {
  const bench = await Bench.create(t)
  const directory = path.join(bench.directory, 'c')
  const [api = 0, cluster = 0, sql = 0] = await freePorts(3)
  const server = await bench.start(['--data-dir', directory, '--bind', `127.0.0.1:${api}`], {
    CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
    CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${sql}`,
  })
  const admin = (...args: string[]): ReturnType<Bench['run']> =>
    bench.run('craton-admin', args, { CRATON_SERVER: `127.0.0.1:${api}` })

  const load = ['load', `${data}earthquakes.ndjson`, '--type', 'Quake', '--stream', 'net']
  t.is((await admin(...load)).stdout, '1707 events\n')
  t.is((await admin(...load)).stdout, '0 events, 1707 were there already\n')

  const question = `SELECT data->>'place' FROM events WHERE (data->>'mag')::float8 > 6.3`
  const psql = ['-h', '127.0.0.1', '-p', String(sql), '-At', 'default', '-c', question]
  t.is((await execute('psql', psql)).stdout, '22km NNE of Hualian, Taiwan\n')

  const receipt = path.join(bench.directory, 'r')
  await writeFile(receipt, (await admin('receipt', '853')).stdout)
  await server.kill('SIGKILL')
  t.regex((await admin('verify', '--receipt', receipt)).stdout, /^OK: position 853 /)
  await writeFile(receipt, (await readFile(receipt, 'utf8')).replace('index 853', 'index 852'))
  t.is((await admin('verify', '--receipt', receipt)).code, 1)

  const verify = ['log', 'verify', '--data-dir', directory, '--json']
  const whole = await admin(...verify)
  t.is(whole.code, 0, whole.stdout)
  const segment = await open(path.join(directory, 'log', 'current.segment'), 'r+')
  // The byte there is random base64, which has no @.
  await segment.write('@', 500_000)
  await segment.close()
  const changed = await admin(...verify)
  const verdict = JSON.parse(changed.stdout) as { ok: boolean; firstBad: { segment: string } }
  t.is(changed.code, 1)
  t.like(verdict, { ok: false, firstBad: { segment: 'current.segment' } })
})
