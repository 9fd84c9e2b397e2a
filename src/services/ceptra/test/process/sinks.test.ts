import { mkdir, readFile, writeFile } from 'node:fs/promises'
import test from 'ava'
import { Cluster } from '../support/cluster.js'
import { createIdentities } from '../support/identities.js'
import { LocalNode } from '../support/local-node.js'
import { eventually, run } from '../support/run.js'
import { noteBundle, notes, Webhook } from '../support/sinks.js'

const ceptra = async (node: LocalNode, words: string): Promise<string> =>
  (await run(`ceptra ${words} --server ${node.services.url}`)).stdout
const numbered = (count: number, text = ''): string[] =>
  Array.from({ length: count }, (_, at) => `${at}${text}`)

test('a batch that is too large is split, whether the receiver says 413 or hangs up', async (t) => {
  const node = await LocalNode.start(t)
  const [polite, rude] = [await Webhook.start(t), await Webhook.start(t)]
  polite.reply = ({ body }) => [body.length > 10_000 ? 413 : 200]
  rude.reply = ({ body }) => (body.length > 100_000 ? null : [200])
  await node.client.define(noteBundle([{ url: polite.url }, { url: rude.url }]))
  const texts = numbered(201, 'x'.repeat(300))

  await node.client.append(notes(texts))

  await eventually(() => polite.accepted.length >= 201 && rude.accepted.length >= 201)
  t.deepEqual([polite.notes, rude.notes], [texts, texts])
  t.true(polite.requests.filter(({ body }) => body.length > 10_000).length <= 5)
})

test('a refused alert is set aside and shown, and those behind it arrive in order', async (t) => {
  const node = await LocalNode.start(t)
  const hook = await Webhook.start(t)
  hook.reply = ({ body, headers }) =>
    body.includes('poison') ? [400, {}, `bad\u001b[2J note from ${headers.authorization}`] : [200]
  const headers = { Authorization: 'Bearer s3cr3t-t0ken' }
  await node.client.define(noteBundle([{ url: hook.url, headers }]))

  const { derived } = await node.client.append(notes(['first', 'poison', ...numbered(10)]))

  await eventually(() => hook.accepted.length >= 11)
  t.deepEqual(hook.notes, ['first', ...numbered(10)])
  await node.close()
  await node.open()
  const refusal =
    /sink notes\/out0: refused \(.* answered 400: bad \[2J note from Bearer REDACTED\)/
  t.regex(await ceptra(node, `why ${derived[1]?.id}`), refusal)
  t.regex(await ceptra(node, 'undelivered'), refusal)
  t.regex(await ceptra(node, `why ${derived[0]?.id}`), /sink notes\/out0: delivered/)
  t.regex(await ceptra(node, 'status'), /sink notes\/out0: 0 waiting, 1 refused\n/)
  const metrics = await (await fetch(`${node.services.url}/metrics`)).text()
  t.regex(metrics, /^ceptra_emission_refusals_total{.*} 1$/m)
})

test('Retry-After is honoured, and a 401 or a redirect loses nothing', async (t) => {
  const node = await LocalNode.start(t)
  const [busy, locked, moved] = await Promise.all([1, 2, 3].map(() => Webhook.start(t)))
  if (!busy || !locked || !moved) return t.fail()
  busy.reply = () => (busy.requests.length === 1 ? [429, { 'retry-after': '4' }] : [200])
  locked.reply = () => [401]
  moved.reply = () => [307, { location: busy.url }]
  await node.client.define(noteBundle([busy, locked, moved].map(({ url }) => ({ url }))))

  const { derived } = await node.client.append(notes(['a', 'b']))

  await eventually(() => busy.accepted.length === 2)
  const [first, second] = busy.requests
  t.true((second?.atMs ?? 0) - (first?.atMs ?? 0) >= 4_000)
  t.regex(await ceptra(node, 'status'), /delivery_failing[^]*out1: 2 waiting; .* answered 401/)
  t.regex(await ceptra(node, `why ${derived[0]?.id}`), /out2: waiting \(.*307; redirects are not/)
  locked.reply = moved.reply = () => [200]
  await eventually(async () => (await node.client.state()).reasons.length === 0)
  t.deepEqual([busy.notes, locked.notes, moved.notes].flat(), ['a', 'b', 'a', 'b', 'a', 'b'])
})

test('a sink reads its URL, headers and CA from files, also after they change', async (t) => {
  const node = await LocalNode.start(t)
  const secrets = `${node.services.dataDir}/secrets`
  await mkdir(secrets)
  const own = await (await createIdentities(node.services.dataDir))('node', 'hook')
  const [cert, key] = [await readFile(`${own}/cert.pem`), await readFile(`${own}/key.pem`)]
  const hook = await Webhook.start(t, { cert, key })
  await writeFile(`${secrets}/url`, `${hook.url}/hooks/s3cr3t-path\n`)
  await writeFile(`${secrets}/ca.pem`, await readFile(`${own}/ca.pem`))
  const headers = { authorization: { file: 'token', prefix: 'Bearer ' }, 'x-team': 'payments' }
  const { warnings } = await node.client.define(
    noteBundle([
      { url: { file: 'url' }, ca: { file: 'ca.pem' }, headers, mode: 'structured' },
      { url: hook.url },
      { url: hook.url, headers: { 'x-key': { file: `${own}/key.pem` } } },
    ]),
  )
  t.regex(warnings.join('\n'), /out0: cannot read .*token \(ENOENT\)[^]*out2: .* is outside/)

  await node.client.append(notes(['a', 'b']))
  await eventually(async () =>
    (await node.client.state()).reasons.includes('sink_secret_unreadable'),
  )
  await writeFile(`${secrets}/token`, 's3cr3t-1\n')
  await eventually(() => hook.accepted.length === 2)
  await writeFile(`${secrets}/token`, 's3cr3t-2')
  await node.client.append(notes(['c']))
  await eventually(() => hook.accepted.length === 3)

  t.deepEqual(
    hook.requests.map(({ headers }) => headers.authorization),
    ['Bearer s3cr3t-1', 'Bearer s3cr3t-1', 'Bearer s3cr3t-2'],
  )
  t.like(hook.requests[0], {
    url: '/hooks/s3cr3t-path',
    headers: { 'x-team': 'payments', 'content-type': 'application/cloudevents+json' },
  })
  t.regex(hook.requests[0]?.body ?? '', /^{.*"windowend":"\d+"/)
  t.regex(await ceptra(node, 'status'), /out1: 3 waiting; .*certificate/)
  t.notRegex(JSON.stringify([await node.client.state(), node.said]), /s3cr3t/)
})

test('the API returns no inline credential, and a downloaded bundle can be defined again', async (t) => {
  const { client, services } = await LocalNode.start(t)
  const hook = await Webhook.start(t)
  const url = `${hook.url.replace('//', '//user:s3cr3t@')}/in?token=s3cr3t&team=a`
  const { warnings } = await client.define(noteBundle([{ url, headers: { 'x-key': 's3cr3t' } }]))
  const text = await (await fetch(`${services.url}/v1/definitions/notes`)).text()
  const next = text.replace('"def_version":1', '"def_version":2')

  t.is(warnings.length, 2)
  t.notRegex(text + warnings.join(), /s3cr3t/)
  t.like(await client.define(text), { state: 'active' })
  await t.throwsAsync(client.define(next.replace('/in?', '/elsewhere?')), {
    message: /is REDACTED/,
  })
  await client.define(next)
  await client.activate('notes')
  await client.append(notes(['a']))
  await eventually(() => hook.accepted.length === 1)
  t.like(hook.requests[0], {
    url: '/in?token=s3cr3t&team=a',
    headers: { 'x-key': 's3cr3t', authorization: `Basic ${btoa('user:s3cr3t')}` },
  })
})

test('define warns about a removed sink only if its alerts resolve', async (t) => {
  const { client } = await LocalNode.start(t)
  const { url } = await Webhook.start(t)
  for (const [name, rule, expected] of [
    ['lasting', { for: '1s' }, /^sink out0: version 2 .* no resolved event/],
    ['plain', { name: 'plain' }, /^$/],
  ] as const) {
    await client.define(noteBundle([{ url }], { name, rule }))

    const { warnings } = await client.define(noteBundle([], { name, rule, version: 2 }))

    t.regex(warnings.join(), expected)
  }
})

test('a bundle is removed through any node, and its sink gets the ends from the next leader', async (t) => {
  const cluster = await Cluster.start(t, { env: { CEPTRA_PARTITIONS: '2' } })
  const client = cluster.client()
  const hook = await Webhook.start(t)
  const bundle = (version: number): string =>
    noteBundle([{ url: hook.url }], { version, rule: { hold: '1h' } })
  await cluster.whole()
  await client.define(bundle(1))
  for (const user of ['u0', 'u1']) await client.append(notes([user], { user, partitionkey: user }))
  await eventually(async () => (await client.state()).partitions.every((p) => p.backlog === 0))
  await client.define(bundle(2))
  hook.reply = () => [503]
  const leader = await cluster.leader()
  const other = cluster.names.find((name) => name !== leader) ?? ''

  t.regex(await cluster.must(other, 'ceptra remove notes'), /2 alerts resolved\n.*2 more events/)

  t.deepEqual(await client.get('/v1/definitions'), { active: [], staged: [] })
  t.regex(await cluster.must(other, 'ceptra digest'), /3 of 3 nodes are equal/)
  await cluster.kill(leader)
  hook.reply = () => [200]
  await eventually(async () => !(await cluster.must(other, 'ceptra status')).includes('notes'))
  t.deepEqual(
    hook.accepted.map(({ status }) => status),
    ['firing', 'firing', 'resolved', 'resolved'],
  )
  t.regex((await cluster.run(other, 'ceptra remove notes')).stderr, /there is no bundle notes/)
  t.like(await cluster.client(other).define(bundle(1)), { state: 'active' })
})

test('CloudEvents are read in every mode, and undecodable data is refused', async (t) => {
  const { client, services } = await LocalNode.start(t)
  const rule = { emit: { payload: { note: 'payload', bytes: 'headers.data_base64' } } }
  await client.define(noteBundle([], { rule }))
  const post = async (body: string | Buffer | object, headers: Record<string, string>) => {
    const given = typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body)
    const response = await fetch(`${services.url}/append`, { method: 'POST', body: given, headers })
    return (await response.json()) as object
  }
  const event = { specversion: '1.0', source: '/a', type: 'T' }
  const binary = { 'ce-specversion': '1.0', 'ce-source': '/a', 'ce-type': 'T' }
  const structured = { 'content-type': 'application/cloudevents+json; charset=utf-8' }
  const encoded = (id: string, type: string, data: string): object => ({
    ...event,
    id,
    datacontenttype: type,
    data_base64: btoa(data),
  })
  const saw = (data: object): object => ({ accepted: 1, derived: [{ data }] })

  t.like(
    await post(encoded('1', 'application/json', '{"a":1}'), structured),
    saw({ note: { a: 1 } }),
  )
  t.like(await post(encoded('2', 'text/plain', '12'), structured), saw({ note: '12' }))
  t.like(
    await post({ ...event, id: '3', data: { a: 3 } }, { ...binary, 'ce-id': '3', ...structured }),
    saw({ note: { a: 3 } }),
  )
  t.like(await post(Buffer.from([255, 0]), { ...binary, 'ce-id': '4' }), saw({ bytes: '/wA=' }))
  t.like(await post('{}', { ...binary, 'ce-id': '5', 'ce-subject': '50%' }), {
    message: 'the header ce-subject is not percent-encoded UTF-8; write % as %25',
  })
  const mixed = await client.append(
    [
      encoded('6', 'application/json', '{"a"'),
      encoded('7', 'application/json', '{}'),
      { ...event, id: '8', data_base64: '{not base64}' },
      { ...encoded('9', 'text/plain', 'a'), data: 'b' },
    ].map((each) => JSON.stringify(each)),
  )
  t.is(mixed.accepted, 1)
  t.regex(
    mixed.refused.map(({ offset, message }) => `${offset} ${message}`).join('\n'),
    /^0 .*invalid JSON.*\n2 .*invalid Base64.*\n3 .*both data and data_base64$/,
  )
})

test('a receiver gets every alert of 25,000 hosts that fall silent together, while another is down', async (t) => {
  const node = await LocalNode.start(t)
  const [live, dead] = [await Webhook.start(t), await Webhook.start(t)]
  dead.reply = () => null
  const rule = { by: ['user'], absent: '2s' }
  await node.client.define(noteBundle([{ url: live.url }, { url: dead.url }], { rule }))
  const hosts = numbered(25_000)

  await node.client.append(hosts.flatMap((user) => notes(['up'], { user })))

  await eventually(() => new Set(live.accepted.map(({ id }) => id)).size === hosts.length)
  t.like(
    (await node.client.state()).partitions.map(({ dropped }) => dropped),
    [0],
  )
  t.regex(await ceptra(node, 'status'), /out1: 25000 waiting/)
})
