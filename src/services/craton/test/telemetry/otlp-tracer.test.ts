import type { AddressInfo } from 'node:net'
import test from 'ava'
import { until } from 'clustor/testing'
import { fastify } from 'fastify'
import type { Logger } from '../../server/telemetry/log.js'
import { OtlpTracer } from '../../server/telemetry/otlp-tracer.js'

interface Span {
  readonly status: { readonly code: number }
  readonly attributes: readonly { readonly key: string; readonly value: object }[]
}

interface Export {
  readonly resourceSpans: { readonly scopeSpans: { readonly spans: Span[] }[] }[]
}

test('the span of a failed request has its route, its status code and an error status', async (t) => {
  const spans: Span[] = []
  const app = fastify({ forceCloseConnections: true })
  app.post<{ Body: Export }>('/v1/traces', ({ body }) => {
    spans.push(...(body.resourceSpans[0]?.scopeSpans[0]?.spans ?? []))
    return {}
  })
  app.get('/tenants/:tenant', (_request, reply) => {
    tracer.start('craton.write', reply)
    throw new Error('broken')
  })
  await app.listen({ host: '127.0.0.1', port: 0 })
  const origin = `http://127.0.0.1:${(app.server.address() as AddressInfo).port}`
  const tracer = new OtlpTracer(origin, { warn: () => undefined } as unknown as Logger)
  t.teardown(() => tracer.close().then(() => app.close()))

  await (await fetch(`${origin}/tenants/7?secret=1`)).text()

  const { status, attributes } = await until(() => spans[0])
  t.is(status.code, 2)
  t.like(Object.fromEntries(attributes.map(({ key, value }) => [key, Object.values(value)])), {
    'http.request.method': ['GET'],
    'http.route': ['/tenants/:tenant'],
    'url.path': ['/tenants/7'],
    'http.response.status_code': [500],
    'error.type': ['500'],
  })
})
