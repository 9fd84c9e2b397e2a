import { createServer } from 'node:http'
import { until as eventually } from 'clustor/testing'
import { until } from '../support/commands.js'
import { founders, siteTest } from '../support/site.js'
import type { Site } from '../support/site.js'
import { Traffic } from '../support/traffic.js'

/** Always has work, and shows each turn to a witness that no cut hides. */
const ticker = `export default async (message, ctx) => {
  const tick = (ctx.state.get('tick') ?? 0) + 1
  await ctx.fetch('http://' + ctx.env.WITNESS + '/' + tick)
  ctx.state.set('tick', tick)
  ctx.after(100, null)
}`

interface Act {
  readonly node: string
  readonly tick: number
  readonly key: unknown
}

async function witnessTicker(site: Site): Promise<readonly Act[]> {
  const acts: Act[] = []
  const witness = createServer(({ socket, url = '', headers }, response) => {
    const node = founders.find((name) => site.addressOf(name) === socket.remoteAddress) ?? ''
    acts.push({ node, tick: Number(url.slice(1)), key: headers['idempotency-key'] })
    response.end()
  })
  const host = await site.serve(witness)
  await site.deploy('ticker', ticker, { hosts: [host], env: { WITNESS: host } })
  await site.call('node-1', '/v1/messages', { receiver: 'ticker' })
  await until(() => acts.length > 3)
  return acts
}

siteTest(
  'under cuts and kills each message counts once, and one node acts for an agent',
  async (t, site) => {
    // Failovers are the subject here, and no assertion needs a stable leader.
    site.electionTimeoutMs = 500
    await site.found()
    await site.deploy('quick', 'export default ({ content }) => content', { fast: true })
    const acts = await witnessTicker(site)
    const traffic = await Traffic.begin(t, site, { perRequest: 10, mailbox: 100 })
    const owner = acts.at(-1)?.node ?? ''

    await site.cut(owner)
    // More than the mailbox of their receiver holds.
    await until(
      () => site.call(owner, '/v1/cluster'),
      /DEGRADED.*"queued_writes":([2-9]\d\d|\d{4})/,
    )
    t.like(await site.call(owner, '/v1/ask', { receiver: 'quick', content: 'here' }), {
      content: 'here',
    })
    await until(() => acts.filter(({ node }) => node !== owner).length > 10)
    await site.kill(owner)
    site.start(owner)
    await until(() => site.call(owner, '/v1/cluster'), /DEGRADED/)
    await site.heal(owner)
    await site.whole()
    const sinceTakeover = acts.slice(acts.findIndex(({ node }) => node !== owner))
    t.deepEqual(
      sinceTakeover.filter(({ node }) => node === owner),
      [],
    )

    // An agent has no node while it moves.
    const relays = await eventually(
      async () => (await site.call<{ node: string | null }>(owner, '/v1/agents/relay')).node,
    )
    const { leader } = await site.call<{ leader: string | null }>(owner, '/v1/cluster')
    for (const victims of [[relays], [leader ?? owner], founders]) {
      await Promise.all(victims.map((name) => site.kill(name)))
      for (const name of victims) site.start(name)
      await site.whole()
      const count = acts.length
      await until(() => acts.length > count + 3)
    }

    await traffic.check(t)
    // Only a call that was cut off before its answer was committed comes again, and under the same key.
    const follows = (act: Act, before?: Act): boolean =>
      act.tick === (before?.tick ?? 0) + (act.key === before?.key ? 0 : 1)
    t.deepEqual(
      acts.filter((act, position) => !follows(act, acts[position - 1])),
      [],
    )
  },
)
