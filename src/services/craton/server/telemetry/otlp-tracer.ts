import {
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  defaultTextMapGetter,
  trace,
} from '@opentelemetry/api'
import type { Attributes, Span, Tracer } from '@opentelemetry/api'
import { W3CTraceContextPropagator } from '@opentelemetry/core'
import type { ExportResult } from '@opentelemetry/core'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http'
import {
  detectResources,
  resourceAttributesEnvDetector,
  resourceFromAttributes,
  serviceNameEnvDetector,
} from '@opentelemetry/resources'
import { BatchSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import type { SpanExporter } from '@opentelemetry/sdk-trace'
import type { FastifyReply } from 'fastify'
import { version } from '../../core/version.js'
import type { Logger } from './log.js'
import { exportLimitsFromEnv, samplerFromEnv, spanLimitsFromEnv } from './otel-variables.js'

/** A span that has begun. Times are those of `performance.now()`. */
export interface OpenSpan {
  addChild(name: string, startMs: number, endMs: number): void
  /** The span of an HTTP request lasts until its response is sent, and takes its status from that.
   *  @param error what the work has failed with. */
  end(error?: unknown): void
}

const batching = { scheduledDelayMillis: 2_000, maxQueueSize: 10_000 }
/** A collector that is down must not hold up a shutdown. */
const closeMs = 2_000

/** Sends spans over OTLP/HTTP. The standard `OTEL_*` variables set headers, sampling, compression and resource attributes. */
export class OtlpTracer {
  /** Why the last export failed; null if it succeeded. */
  problem: string | null = null
  readonly #provider: TracerProvider
  readonly #tracer: Tracer
  readonly #propagator = new W3CTraceContextPropagator()
  readonly #logger: Logger

  /** @param endpoint empty: `OTEL_EXPORTER_OTLP_ENDPOINT`, or the local collector. */
  constructor(endpoint: string, logger: Logger) {
    this.#logger = logger
    const otlp = new OTLPTraceExporter(endpoint === '' ? {} : { url: tracesUrl(endpoint) })
    const exporter: SpanExporter = {
      export: (spans, done) => {
        otlp.export(spans, (result) => {
          this.#note(result)
          done(result)
        })
      },
      shutdown: () => otlp.shutdown(),
    }
    const own = resourceFromAttributes({ 'service.name': 'craton', 'service.version': version })
    const detectors = [resourceAttributesEnvDetector, serviceNameEnvDetector]
    this.#provider = new TracerProvider({
      resource: own.merge(detectResources({ detectors })),
      sampler: samplerFromEnv(),
      spanLimits: spanLimitsFromEnv(),
      spanProcessors: [new BatchSpanProcessor({ exporter, ...batching, ...exportLimitsFromEnv() })],
    })
    this.#tracer = this.#provider.getTracer('craton', version)
  }

  /** @param reply that of the HTTP request which the work serves. */
  start(name: string, reply: FastifyReply | undefined): OpenSpan {
    const traceparent = reply?.request.headers['traceparent']
    const parent = this.#propagator.extract(ROOT_CONTEXT, { traceparent }, defaultTextMapGetter)
    const span = this.#tracer.startSpan(
      name,
      { kind: SpanKind.SERVER, attributes: reply === undefined ? {} : attributesOf(reply) },
      parent,
    )
    reply?.raw.once('close', () => {
      endRequest(span, reply)
    })
    const inside = trace.setSpan(parent, span)
    return {
      addChild: (child, startTime, endTime) => {
        this.#tracer.startSpan(child, { startTime }, inside).end(endTime)
      },
      end: (error) => {
        if (reply !== undefined && !reply.raw.destroyed) return
        if (!span.isRecording()) return
        if (error !== undefined) fail(span, typeOf(error))
        span.end()
      },
    }
  }

  async close(): Promise<void> {
    const late = new Promise((resolve) => setTimeout(resolve, closeMs).unref())
    await Promise.race([this.#provider.shutdown().catch(() => undefined), late])
  }

  #note({ error }: ExportResult): void {
    // An AggregateError of failed connections has only a code.
    const problem = error && (error.message || String((error as NodeJS.ErrnoException).code))
    if (problem !== undefined && problem !== this.problem)
      this.#logger.warn({}, `spans were lost: ${problem}`)
    this.problem = problem ?? null
  }
}

/** OpenTelemetry's semantic conventions for HTTP servers. The query string is left out, because it may hold a tenant's data. */
const attributesOf = ({ request }: FastifyReply): Attributes => ({
  'http.request.method': request.method,
  'http.route': request.routeOptions.url,
  'url.path': request.url.split('?')[0],
  'url.scheme': request.protocol,
  'network.protocol.version': request.raw.httpVersion,
  'client.address': request.ip,
  'user_agent.original': request.headers['user-agent'],
})

/** By the conventions, a 4xx response is the client's error and leaves a server's span without a status. */
function endRequest(span: Span, { raw }: FastifyReply): void {
  if (!span.isRecording()) return
  if (raw.headersSent) span.setAttribute('http.response.status_code', raw.statusCode)
  if (raw.statusCode >= 500) fail(span, String(raw.statusCode))
  else if (!raw.writableEnded) fail(span, 'connection_closed')
  span.end()
}

function fail(span: Span, type: string): void {
  span.setAttribute('error.type', type).setStatus({ code: SpanStatusCode.ERROR })
}

/** Messages are left out, because they may quote a tenant's data. */
function typeOf(error: unknown): string {
  const { code, name = '_OTHER' } = error instanceof Error ? (error as NodeJS.ErrnoException) : {}
  return code ?? name
}

/** A base URL gets the standard path. Jaeger's Thrift address is replaced by its OTLP one. */
export function tracesUrl(endpoint: string): string {
  const url = new URL(endpoint)
  if (url.port === '14268') url.port = '4318'
  const base = url.pathname.replace(/(\/(api|v1)\/traces)?\/?$/, '')
  url.pathname = `${base}/v1/traces`
  return url.href
}
