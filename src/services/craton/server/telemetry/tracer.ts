import { randomBytes } from 'node:crypto'
import { version } from '../../core/version.js'
import type { Config } from '../config/config.js'
import type { Logger } from './log.js'

/** Where a span belongs: the caller's trace, or one of its own (W3C traceparent). */
interface TraceContext {
  readonly traceId: string
  readonly parentId: string | null
}

/** A span that has begun. Times are those of `performance.now()`. */
export interface OpenSpan {
  addChild(name: string, startMs: number, endMs: number): void
  end(): void
}

interface Span {
  readonly id: string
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

  /** @returns null while tracing is off. */
  start(name: string, traceparent: unknown): OpenSpan | null {
    if (this.#endpoint === null) return null
    const own = { id: spanId(), name, context: readParent(traceparent), startMs: performance.now() }
    const context = { traceId: own.context.traceId, parentId: own.id }
    return {
      addChild: (child, startMs, endMs) => {
        this.#add({ id: spanId(), name: child, context, startMs, endMs })
      },
      end: () => {
        this.#add({ ...own, endMs: performance.now() })
      },
    }
  }

  #add(span: Span): void {
    if (this.#spans.length >= spansMax) return
    this.#spans.push(span)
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
function toOtlp(endpoint: string): string {
  const url = new URL(endpoint === '' ? 'http://127.0.0.1:4318' : endpoint)
  if (url.port === '14268') url.port = '4318'
  url.pathname = '/v1/traces'
  return url.href
}

function readParent(traceparent: unknown): TraceContext {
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

const spanId = (): string => randomBytes(8).toString('hex')

const toUnixNano = (ms: number): string => `${Math.round((performance.timeOrigin + ms) * 1000)}000`

const toOtlpSpan = ({ id, name, context, startMs, endMs }: Span): object => ({
  traceId: context.traceId,
  spanId: id,
  ...(context.parentId === null ? {} : { parentSpanId: context.parentId }),
  name,
  kind: 2,
  startTimeUnixNano: toUnixNano(startMs),
  endTimeUnixNano: toUnixNano(endMs),
})
