/** The options of the mapping in the query of a request. They are the flags of `ceptra load`. */
import type { FastifyRequest } from 'fastify'
import type { MappingOptions } from '../ingest/mapping.js'
import { presetNames } from '../ingest/presets.js'
import { invalid } from './request.js'

/** @throws ERR_PAYLOAD_INVALID */
export function mappingOptionsOf({ query }: FastifyRequest): MappingOptions {
  const text = (name: string): string | undefined => {
    const value = (query as Record<string, unknown>)[name]
    if (value === undefined || (typeof value === 'string' && value !== '')) return value
    throw invalid(`the query parameter ${name} needs one value`)
  }
  const field = (name: string): string | false | undefined => text(name) !== 'none' && text(name)
  const choice = (name: string, values: readonly string[]): string | undefined => {
    const value = text(name)
    if (value === undefined || values.includes(value)) return value
    throw invalid(`the query parameter ${name} must be one of ${values.join(', ')}`)
  }
  // The body shows its own syntax, so a sender that names it has nothing to add.
  const namesSyntax = /json/i.test(text('format') ?? '')
  const options = {
    preset: namesSyntax ? undefined : choice('format', presetNames),
    id: field('id'),
    time: field('time'),
    timeUnit: choice('time_unit', ['s', 'ms', 'us', 'ns']),
    timeZone: text('time_zone'),
    dateOrder: choice('date_order', ['dmy', 'mdy']),
    source: text('source'),
    key: text('key'),
  }
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined))
}

/** Rewrites the flags in a refusal as query parameters. The user's own text, which is in quotes, stays. */
export const withParameters = (message: string): string =>
  message.replaceAll(
    /"(?:[^"\\]|\\.)*"|--no-(time|id)\b|--(time-unit|date-order) |--(time-zone|time|id)\b/g,
    (whole, negated?: string, valued?: string, bare?: string) => {
      if (negated !== undefined) return `?${negated}=none`
      const name = valued ?? bare
      return name === undefined ? whole : `?${name.replace('-', '_')}=`
    },
  )
