import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { TestProcess } from 'clustor/testing'

const main = fileURLToPath(new URL('../../main.js', import.meta.url))

interface Running {
  readonly child: TestProcess
  readonly url: string
}

async function start(name: string, directory: string): Promise<Running> {
  const child = TestProcess.start([process.execPath, main, name, directory], { echo: true })
  const [, url = ''] = await child.printed(/answers at (.*)\n/)
  return { child, url }
}

async function move(
  { url }: Running,
  item: string,
  pieces: number,
  key?: string,
): Promise<unknown> {
  const headers = key === undefined ? {} : { 'idempotency-key': key }
  const response = await fetch(`${url}/${item}`, { method: 'POST', headers, body: String(pieces) })
  return { status: response.status, ...((await response.json()) as object) }
}

test('three processes sell each piece once, also when one of them is killed', async (t) => {
  const directory = await mkdtemp(path.join(tmpdir(), 'inventory-'))
  const nodes = await Promise.all(['n1', 'n2', 'n3'].map((name) => start(name, directory)))
  const [first, second, third] = nodes as [Running, Running, Running]
  t.teardown(async () => {
    for (const { child } of nodes) await child.kill()
    await rm(directory, { recursive: true, force: true, maxRetries: 5 })
  })

  t.deepEqual(await move(first, 'apples', 10, 'a'), { status: 200, done: true, pieces: 10 })
  t.deepEqual(await move(second, 'apples', -4), { status: 200, done: true, pieces: 6 })
  t.deepEqual(await move(third, 'apples', -9), { status: 409, done: false, pieces: 6 })
  await first.child.kill()

  t.deepEqual(await move(third, 'apples', 10, 'a'), { status: 200, done: true, pieces: 10 })
  t.deepEqual(await move(second, 'apples', -6), { status: 200, done: true, pieces: 0 })
  t.deepEqual(await (await fetch(third.url)).json(), { apples: 0 })
  t.is((await fetch(`${third.url}/%zz`)).status, 400)
})
