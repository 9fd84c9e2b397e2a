import type { Seen } from './one-node.js'

/** The body of a handler that books, runs `middle`, and undoes the booking if that throws. */
export const saga = (middle: string, before = ''): string =>
  `${before}; await post('/book')
   try { ${middle} } catch (error) { await post('/undo', error.name); throw error }`

export const callsOf = (seen: readonly Seen[]): string[] =>
  seen.map(({ path, body }) => `${path} ${body}`.trim())

export const busy = { status: 503, headers: { 'retry-after': '3600' } }
