import type { AddressInfo } from 'node:net'
import test from 'ava'
import { fastify } from 'fastify'
import type { Logger } from '../../server/telemetry/log.js'
import { OtlpTracer } from '../../server/telemetry/otlp-tracer.js'

type Attributes = readonly { readonly key: string; readonly value: { stringValue?: string } }[]

interface Export {
  readonly resourceSpans: {
    readonly resource: { readonly attributes: Attributes }
    readonly scopeSpans: { readonly spans: { name: string; attributes: Attributes }[] }[]
  }[]
}

interface Received {
  readonly authorization: string | undefined
  readonly resource: Record<string, string | undefined>
  readonly spans: { name: string; attributes: Record<string, string | undefined> }[]
}

const traceparent = (flags: string): Record<string, string> => ({
  traceparent: `00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-${flags}`,
})
const callers = { root: {}, sampled: traceparent('01'), unsampled: traceparent('00') }

const textsOf = (attributes: Attributes): Record<string, string | undefined> =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, value.stringValue]))

/** What a collector gets for one request of each caller. The spans are named after the callers. */
async function exportsWith(variables: Record<string, string>): Promise<Received[]> {
  const received: Received[] = []
  const app = fastify({ forceCloseConnections: true })
  app.post<{ Body: Export }>('/v1/traces', ({ body, headers: { authorization } }) => {
    for (const { resource, scopeSpans } of body.resourceSpans) {
      const spans = scopeSpans
        .flatMap((scope) => scope.spans)
        .map(({ name, attributes }) => ({ name, attributes: textsOf(attributes) }))
      received.push({ authorization, resource: textsOf(resource.attributes), spans })
    }
    return {}
  })
  const ended: Promise<void>[] = []
  app.get<{ Params: { name: string } }>('/:name', ({ params }, reply) => {
    tracer.start(params.name, reply)
    ended.push(new Promise((resolve) => reply.raw.once('close', resolve)))
    return {}
  })
  await app.listen({ host: '127.0.0.1', port: 0 })
  const origin = `http://127.0.0.1:${(app.server.address() as AddressInfo).port}`
  Object.assign(process.env, variables)
  const tracer = new OtlpTracer(origin, { warn: () => undefined } as unknown as Logger)
  for (const name of Object.keys(variables)) Reflect.deleteProperty(process.env, name)
  try {
    for (const [name, headers] of Object.entries(callers))
      await (await fetch(`${origin}/${name}`, { headers })).text()
    await Promise.all(ended)
  } finally {
    await tracer.close()
    await app.close()
  }
  return received
}

const samplers: readonly (readonly [sampler: string, ratio: string, kept: string[]])[] = [
  ['', '', ['root', 'sampled']],
  ['unknown', '', ['root', 'sampled']],
  ['always_on', '', ['root', 'sampled', 'unsampled']],
  ['always_off', '', []],
  ['parentbased_always_on', '', ['root', 'sampled']],
  ['parentbased_always_off', '', ['sampled']],
  ['traceidratio', '0', []],
  ['traceidratio', '', ['root', 'sampled', 'unsampled']],
  ['traceidratio', '-1', ['root', 'sampled', 'unsampled']],
  ['parentbased_traceidratio', '0', ['sampled']],
  ['parentbased_traceidratio', 'half', ['root', 'sampled']],
]

for (const [sampler, ratio, kept] of samplers) {
  test.serial(`the sampler "${sampler}" with "${ratio}" keeps [${kept.join()}]`, async (t) => {
    const sent = await exportsWith({ OTEL_TRACES_SAMPLER: sampler, OTEL_TRACES_SAMPLER_ARG: ratio })

    t.deepEqual(sent.flatMap(({ spans }) => spans.map(({ name }) => name)).sort(), kept)
  })
}

test.serial("the limits for a span's attributes override the general ones", async (t) => {
  const general = { OTEL_ATTRIBUTE_COUNT_LIMIT: '2', OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT: '2' }
  const own = { OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT: '1', OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT: '1' }

  const [byGeneral] = await exportsWith(general)
  const [byOwn] = await exportsWith({ ...general, ...own })

  t.deepEqual(byGeneral?.spans[0]?.attributes, { 'http.request.method': 'GE', 'http.route': '/:' })
  t.deepEqual(byOwn?.spans[0]?.attributes, { 'http.request.method': 'G' })
})

test.serial('variables set the headers, the resource and the size of a batch', async (t) => {
  const sent = await exportsWith({
    OTEL_EXPORTER_OTLP_HEADERS: 'authorization=dummy',
    OTEL_RESOURCE_ATTRIBUTES: 'region=west,service.name=overridden',
    OTEL_SERVICE_NAME: 'ledger',
    OTEL_BSP_MAX_EXPORT_BATCH_SIZE: '1',
  })

  t.is(sent[0]?.spans.length, 1)
  t.like(sent[0], {
    authorization: 'dummy',
    resource: { region: 'west', 'service.name': 'ledger' },
  })
})
