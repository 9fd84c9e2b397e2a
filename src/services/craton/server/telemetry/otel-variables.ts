/** The standard `OTEL_*` variables that `@opentelemetry/sdk-trace` leaves to its caller. An invalid value counts as unset. */
import { getNumberFromEnv, getStringFromEnv } from '@opentelemetry/core'
import {
  AlwaysOffSampler,
  AlwaysOnSampler,
  ParentBasedSampler,
  TraceIdRatioBasedSampler,
} from '@opentelemetry/sdk-trace'
import type { Sampler, SpanLimits } from '@opentelemetry/sdk-trace'

export function samplerFromEnv(): Sampler {
  switch (getStringFromEnv('OTEL_TRACES_SAMPLER')) {
    case 'always_on':
      return new AlwaysOnSampler()
    case 'always_off':
      return new AlwaysOffSampler()
    case 'traceidratio':
      return ratioSampler()
    case 'parentbased_always_off':
      return new ParentBasedSampler({ root: new AlwaysOffSampler() })
    case 'parentbased_traceidratio':
      return new ParentBasedSampler({ root: ratioSampler() })
    default:
      return new ParentBasedSampler({ root: new AlwaysOnSampler() })
  }
}

function ratioSampler(): Sampler {
  const ratio = getNumberFromEnv('OTEL_TRACES_SAMPLER_ARG') ?? 1
  return new TraceIdRatioBasedSampler(ratio >= 0 && ratio <= 1 ? ratio : 1)
}

/** craton's spans have no events or links, so only the limits of attributes matter. */
export const spanLimitsFromEnv = (): SpanLimits => ({
  attributeCountLimit: attributeLimit('COUNT') ?? 128,
  attributeValueLengthLimit: attributeLimit('VALUE_LENGTH') ?? Infinity,
})

const attributeLimit = (kind: 'COUNT' | 'VALUE_LENGTH'): number | undefined =>
  getNumberFromEnv(`OTEL_SPAN_ATTRIBUTE_${kind}_LIMIT`) ??
  getNumberFromEnv(`OTEL_ATTRIBUTE_${kind}_LIMIT`)

export const exportLimitsFromEnv = (): {
  maxExportBatchSize: number
  exportTimeoutMillis: number
} => ({
  maxExportBatchSize: getNumberFromEnv('OTEL_BSP_MAX_EXPORT_BATCH_SIZE') ?? 512,
  exportTimeoutMillis: getNumberFromEnv('OTEL_BSP_EXPORT_TIMEOUT') ?? 30_000,
})
