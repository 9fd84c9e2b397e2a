import { fileURLToPath } from 'node:url'
import test from 'ava'
import { freePortRange, ProcessCluster } from 'clustor/testing'

const main = fileURLToPath(new URL('../../main.js', import.meta.url))

async function move(url: string, item: string, pieces: number, key?: string): Promise<unknown> {
  const headers = key === undefined ? {} : { 'idempotency-key': key }
  const response = await fetch(`${url}/${item}`, { method: 'POST', headers, body: String(pieces) })
  return { status: response.status, ...((await response.json()) as object) }
}

test('three processes sell each piece once, also when one of them is killed', async (t) => {
  const cluster = new ProcessCluster(await ProcessCluster.prepare({ owner: t }))
  const port = await freePortRange(16)
  const env = { ...process.env, FIRST_PORT: `${port}`, FIRST_HTTP_PORT: `${port + 13}` }
  const start = async (name: string): Promise<string> => {
    const started = cluster.launch(name, [process.execPath, main, name, cluster.directory], { env })
    return (await started.printed(/answers at (.*)\n/))[1] ?? ''
  }
  const [first = '', second = '', third = ''] = await Promise.all(cluster.names.map(start))

  t.deepEqual(await move(first, 'apples', 10, 'a'), { status: 200, done: true, pieces: 10 })
  t.deepEqual(await move(second, 'apples', -4), { status: 200, done: true, pieces: 6 })
  t.deepEqual(await move(third, 'apples', -9), { status: 409, done: false, pieces: 6 })
  await cluster.kill('n1')

  t.deepEqual(await move(third, 'apples', 10, 'a'), { status: 200, done: true, pieces: 10 })
  t.deepEqual(await move(second, 'apples', -6), { status: 200, done: true, pieces: 0 })
  t.deepEqual(await (await fetch(third)).json(), { apples: 0 })
  t.is((await fetch(`${third}/%zz`)).status, 400)
})
