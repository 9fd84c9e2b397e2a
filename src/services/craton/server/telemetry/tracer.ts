import { randomBytes } from 'node:crypto'
import { version } from '../../core/version.js'
import type { Config } from '../config/config.js'
import type { Logger } from './log.js'

/** Where a span belongs: the caller's trace, or one of its own (W3C traceparent). */
export interface TraceContext {
  readonly traceId: string
  readonly parentId: string | null
}

interface Span {
  readonly name: string
  readonly context: TraceContext
  readonly startMs: number
  readonly endMs: number
}

const flushMs = 2000
const spansMax = 10_000

/** Sends spans to a collector that speaks OTLP over HTTP. Without `tracing_enabled` it costs a comparison. */
export class Tracer {
  readonly #endpoint: string | null
  readonly #logger: Logger
  #spans: Span[] = []
  #timer: NodeJS.Timeout | null = null

  constructor({ telemetry }: Config, logger: Logger) {
    this.#endpoint = telemetry.tracing_enabled ? toOtlp(telemetry.tracing_endpoint) : null
    this.#logger = logger
  }

  /** Notes what has ended now. */
  end(name: string, startMs: number, traceparent: unknown, endMs = Date.now()): void {
    if (this.#endpoint === null || this.#spans.length >= spansMax) return
    this.#spans.push({ name, context: readParent(traceparent), startMs, endMs })
    this.#timer ??= setTimeout(() => {
      this.#timer = null
      this.flush().catch((error: unknown) => {
        this.#logger.warn(
          { endpoint: this.#endpoint },
          `spans were lost: ${(error as Error).message}`,
        )
      })
    }, flushMs)
  }

  async flush(): Promise<void> {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    const spans = this.#spans
    this.#spans = []
    if (this.#endpoint === null || spans.length === 0) return
    const response = await fetch(this.#endpoint, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(toRequest(spans)),
      signal: AbortSignal.timeout(flushMs),
    })
    if (!response.ok) throw new Error(`the collector answered ${response.status}`)
  }
}

/** The address that the guide shows is Jaeger's older one; the same Jaeger takes OTLP at port 4318. */
export function toOtlp(endpoint: string): string {
  const url = new URL(endpoint === '' ? 'http://127.0.0.1:4318' : endpoint)
  if (url.port === '14268') url.port = '4318'
  url.pathname = '/v1/traces'
  return url.href
}

export function readParent(traceparent: unknown): TraceContext {
  const text = typeof traceparent === 'string' ? traceparent : ''
  const match = /^00-([0-9a-f]{32})-([0-9a-f]{16})-/.exec(text)
  return { traceId: match?.[1] ?? randomBytes(16).toString('hex'), parentId: match?.[2] ?? null }
}

const toRequest = (spans: readonly Span[]): object => ({
  resourceSpans: [
    {
      resource: { attributes: [{ key: 'service.name', value: { stringValue: 'craton' } }] },
      scopeSpans: [{ scope: { name: 'craton', version }, spans: spans.map(toOtlpSpan) }],
    },
  ],
})

const toOtlpSpan = ({ name, context, startMs, endMs }: Span): object => ({
  traceId: context.traceId,
  spanId: randomBytes(8).toString('hex'),
  ...(context.parentId === null ? {} : { parentSpanId: context.parentId }),
  name,
  kind: 2,
  startTimeUnixNano: `${Math.round(startMs * 1000)}000`,
  endTimeUnixNano: `${Math.round(endMs * 1000)}000`,
})
