import { writeFile } from 'node:fs/promises'
import test from 'ava'
import { LocalNode } from '../support/local-node.js'
import { failures, watchBundle } from '../support/logins.js'
import { eventually, run } from '../support/run.js'

const dated = (lines: readonly string[], time: number): string[] =>
  lines.map((line) => JSON.stringify({ ...(JSON.parse(line) as object), time }))

test('late events are reported everywhere, and count again after the clock is reset', async (t) => {
  const { client, services } = await LocalNode.start(t)
  const ceptra = async (words: string): Promise<string> => {
    const { stdout, stderr } = await run(`ceptra ${words} --server ${services.url}`)
    return stdout + stderr
  }
  const past = Date.now() - 86_400_000
  await client.define(watchBundle())
  await client.append(dated(failures(1), past + 36_000_000))
  await writeFile(`${services.dataDir}/late.ndjson`, dated(failures(2), past).join('\n'))

  t.like((await client.append(dated(failures(1), past))).uncounted[1], {
    offset: 1,
    reason: 'late',
  })
  t.regex(
    await ceptra(`load ${services.dataDir}/late.ndjson`),
    /8 events not counted by watch \(late\)/,
  )
  t.regex(await ceptra('status'), /events_late[^]*not counted: 12 late[^]*reset-clock watch/)
  const metrics = await (await fetch(`${services.url}/metrics`)).text()
  t.regex(metrics, /^ceptra_uncounted_events_total{.*reason="late".*} 12$/m)

  t.regex(await ceptra('reset-clock nothing'), /nothing/)
  t.regex(await ceptra('reset-clock watch'), /p0: reset the clock of watch/)
  t.deepEqual((await client.append(dated(failures(5, ['a', 'b']), past))).uncounted, [])
})

test('a full budget is reported everywhere, and known users are still counted', async (t) => {
  const { client, services } = await LocalNode.start(t)
  const ceptra = async (words: string): Promise<string> =>
    (await run(`ceptra ${words} --server ${services.url}`)).stdout
  const failure = (id: string, user: string): string => JSON.stringify({ id, user, failed: true })
  await client.define(watchBundle({ least: 2 }))
  await ceptra('settings set state_bytes_max=64KiB')

  const { uncounted } = await client.append(
    Array.from({ length: 200 }, (_, user) => failure(`e${user}`, `u${user}`)),
  )

  t.like(uncounted.at(-1), { offset: 199, reason: 'no_room' })
  t.regex(await ceptra('status'), new RegExp(`not counted: ${uncounted.length} no.room`))
  t.regex(await ceptra('why --rule many_failures --event e199'), /state_bytes_max/)
  const metrics = await (await fetch(`${services.url}/metrics`)).text()
  t.regex(metrics, /^ceptra_uncounted_events_total{.*reason="no_room".*} [1-9]/m)
  t.like(await client.append([failure('again', 'u0')]), { fired: 1, uncounted: [] })
})

test('readiness says when most events are ahead of the clock of the leader', async (t) => {
  const { client } = await LocalNode.start(t)

  await eventually(async () => {
    await client.append(dated(failures(1), Date.now() + 3_600_000))
    return (await client.state()).reasons.includes('events_in_future')
  })

  t.true((await client.state()).ready)
})

test.serial('a leader whose clock was ahead is reported until the clock is reset', async (t) => {
  const { client } = await LocalNode.start(t)
  await client.define(watchBundle())
  const now = Date.now.bind(Date)
  const events = failures(1)
  Date.now = () => now() + 3_600_000
  await client.append(events).finally(() => (Date.now = now))

  t.true((await client.state()).reasons.includes('clock_skew'))
  await client.post('/admin/reset-clock', {})
  t.false((await client.state()).reasons.includes('clock_skew'))
})
