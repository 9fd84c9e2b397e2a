import type { FastifyReply } from 'fastify'
import { loadOptional } from '../../core/optional-package.js'
import type { Config } from '../config/config.js'
import type { Logger } from './log.js'
import type { OpenSpan, OtlpTracer } from './otlp-tracer.js'

export type { OpenSpan } from './otlp-tracer.js'

const packages = ['api', 'core', 'exporter-trace-otlp-http', 'resources', 'sdk-trace']
  .map((name) => `@opentelemetry/${name}`)
  .join(' ')

/** Loads the OpenTelemetry SDK only if `tracing_enabled` is set. */
export class Tracer {
  readonly #otlp: OtlpTracer | null

  private constructor(otlp: OtlpTracer | null) {
    this.#otlp = otlp
  }

  /** @throws unavailable if the SDK is not installed. */
  static async open({ telemetry }: Config, logger: Logger): Promise<Tracer> {
    if (!telemetry.tracing_enabled) return new Tracer(null)
    const setting = 'telemetry.tracing_enabled'
    const sdk = await loadOptional(() => import('./otlp-tracer.js'), { setting, packages })
    return new Tracer(new sdk.OtlpTracer(telemetry.tracing_endpoint, logger))
  }

  /** Why the last export failed; null if it succeeded. */
  get problem(): string | null {
    return this.#otlp?.problem ?? null
  }

  /** @returns null while tracing is off. */
  start(name: string, reply: FastifyReply | undefined): OpenSpan | null {
    return this.#otlp?.start(name, reply) ?? null
  }

  /** Sends the remaining spans. */
  async close(): Promise<void> {
    await this.#otlp?.close()
  }
}
