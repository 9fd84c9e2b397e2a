import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Client } from 'clustor/client'
import { freePortRange, ProcessCluster, until } from 'clustor/testing'

const main = fileURLToPath(new URL('../main.js', import.meta.url))

function authenticate(url, action, name) {
  const headers = { 'content-type': 'application/json', origin: url }
  const body = JSON.stringify({ name, email: `${name}@example.com`, password: `secret of ${name}` })
  return fetch(`${url}/api/auth/${action}/email`, { method: 'POST', headers, body })
}

async function leaderAt(endpoint) {
  const client = await Client.connect({ endpoints: [endpoint] })
  try {
    return await until(async () => (await client.status({ partition: 'default' })).leader)
  } finally {
    await client.close()
  }
}

test('users who sign up while the leader is killed get whole accounts', async (t) => {
  const cluster = new ProcessCluster(await ProcessCluster.prepare())
  t.after(() => cluster.remove())
  const port = await freePortRange(16)
  const settings = {
    FIRST_PORT: port,
    FIRST_HTTP_PORT: port + 13,
    AUTH_SECRET: crypto.randomUUID(),
  }
  const start = async (name) => {
    const command = [process.execPath, main, name, cluster.directory]
    const started = cluster.launch(name, command, { env: { ...process.env, ...settings } })
    return (await started.printed(/answers at (.*)\n/))[1]
  }
  const urls = await Promise.all(cluster.names.map(start))
  const leader = await leaderAt(`127.0.0.1:${port + 10}`)
  const survivors = urls.filter((_url, at) => cluster.names[at] !== leader)
  const names = [...'abcdef']

  const attempts = names.map((name, at) => authenticate(survivors[at % 2], 'sign-up', name))
  await Promise.race(attempts)
  await cluster.kill(leader)
  const responses = await Promise.all(attempts)

  // A failed sign-up has left either nothing or everything, never a user without a password.
  for (const [at, name] of names.entries()) {
    if (!responses[at].ok)
      await until(async () => (await authenticate(survivors[0], 'sign-up', name)).status < 500)
    await until(async () => (await authenticate(survivors[1], 'sign-in', name)).ok)
  }
  const cookie = responses
    .find(({ ok }) => ok)
    .headers.getSetCookie()[0]
    .split(';')[0]
  const addNote = (url) =>
    fetch(`${url}/notes`, { method: 'POST', headers: { cookie }, body: 'hello' })
  await until(async () =>
    (await Promise.all([...survivors, ...survivors].map(addNote))).some(
      ({ status }) => status === 409,
    ),
  )
  assert.equal(
    (await (await fetch(`${survivors[0]}/notes`, { headers: { cookie } })).json()).length,
    3,
  )
})
