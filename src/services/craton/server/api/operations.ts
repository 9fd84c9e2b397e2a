import type { FieldSchema } from 'clustor/service'

/** What a route is for, and what it takes and answers, as JSON Schema. */
export interface Operation {
  readonly summary: string
  /** As callers see it, where the route's own pattern says less. */
  readonly path?: string
  /** Parameters behind the question mark, and what they mean. */
  readonly query?: Readonly<Record<string, string>>
  /** Those of them that may be given several times. */
  readonly repeatable?: readonly string[]
  /** The known fields of the request body. Any other field gets a warning. */
  readonly body?: FieldSchema
  readonly answer?: object
  /** JSON when absent. */
  readonly answerType?: string
  readonly status?: number
}

const text = { type: 'string' } as const
const whole = { type: 'integer' } as const
/** Positions are texts, because a number of JSON may lose its last digits. */
const position = { type: 'string', pattern: '^-?[0-9]+$' } as const
const list = (items: object): object => ({ type: 'array', items })

/** An object; a name that ends in `?` may be absent. */
function object(fields: Readonly<Record<string, object>>): object {
  const entries = Object.entries(fields)
  return {
    type: 'object',
    required: entries.map(([name]) => name).filter((name) => !name.endsWith('?')),
    properties: Object.fromEntries(
      entries.map(([name, schema]) => [name.replace('?', ''), schema]),
    ),
  }
}

const consistency = 'linearizable (the default), after:POSITION, or local'
const event = {
  'specversion?': text,
  'id?': text,
  'source?': text,
  subject: text,
  type: text,
  'time?': { type: 'string', format: 'date-time' },
  'data?': {},
}
const health = object({ status: text, version: text, uptime_seconds: whole })
const readiness = object({
  status: { enum: ['ok', 'degraded', 'unhealthy'] },
  checks: { type: 'object' },
  version: text,
  uptime_seconds: whole,
})
const place = object({ segment: whole, first: whole, last: whole })
const erasureReport = object({
  tables: list(
    object({
      table: text,
      changed: whole,
      removed: whole,
      added: whole,
      erased: whole,
      rows: list({ type: 'object' }),
    }),
  ),
  parked_count: whole,
  parked: list(object({ table: text, position, error: text })),
  failed_migrations: list(object({ name: text, error: text })),
})
const probe = (summary: string, answer: object): Operation => ({ summary, answer })

/** Every route, by method and pattern. A test compares it with the server. */
export const operations: Readonly<Record<string, Operation>> = {
  'POST /v1/tenants/:tenant/events': {
    summary: 'Appends events to any streams, all of them or none. Takes CloudEvents, too.',
    body: object({
      'events?': list(object(event)),
      'expect?': {
        type: 'object',
        description: 'The version that a stream must have; 0: it must not exist.',
        additionalProperties: { oneOf: [{ type: 'integer', minimum: 0 }, { const: 'exists' }] },
      },
      'cursor?': object({ name: text, from: whole, to: whole, 'origin?': text }),
    }),
    answer: object({
      position,
      versions: { type: 'object', additionalProperties: whole },
      'receipt?': text,
      'duplicate?': { const: true },
    }),
  },
  'GET /v1/tenants/:tenant/events': {
    summary: 'Reads events; with Accept: text/event-stream it also streams new ones.',
    query: {
      stream: 'one stream; all when absent',
      after: 'positions above this one',
      origin:
        'the origin that `after` was read under; a position of an abandoned history is refused',
      annotate: 'true: each event gets the attributes cratonorigin and cratonpseudonym',
      before: 'positions below this one',
      stream_prefix: 'streams whose name begins with this',
      type: 'events of this type; repeat it for several types',
      from_version: 'with stream: this version and later ones',
      direction: 'forward (the default), or backward from the newest event',
      limit: 'at most so many; 100 when absent',
      consistency,
    },
    repeatable: ['type'],
    answer: object({
      events: list(object({ ...event, position, version: whole })),
      next: position,
      origin: text,
      'version?': whole,
    }),
  },
  'GET /v1/tenants/:tenant/receipts/:position': {
    summary: 'The proof that an event is in the log (C2SP tlog-proof).',
    query: { consistency },
    answer: text,
    answerType: 'text/plain',
  },
  'GET /v1/tenants/:tenant/cursors/:name': {
    summary: 'How far a consumer is; -1 before its first event.',
    query: { consistency },
    answer: object({ position }),
  },
  'POST /v1/tenants/:tenant/streams/:stream/erasure-preview': {
    summary: 'Reports which rows an erasure would change, and erases nothing.',
    answer: erasureReport,
  },
  'DELETE /v1/tenants/:tenant/streams/:stream': {
    summary: 'Erases a stream permanently: its keys are destroyed on every node.',
    answer: object({ job: position }),
    status: 202,
  },
  'POST /v1/tenants/:tenant/sql': {
    summary: 'Answers one SELECT.',
    body: object({ sql: text, 'params?': list({}), 'consistency?': text }),
    answer: object({ columns: list(text), names: list(text), rows: list(list({})) }),
  },
  'POST /v1/tenants/:tenant/migrations': {
    summary: 'Checks a migration, and applies it on every node; once, however often it is sent.',
    body: object({ name: text, sql: text }),
    answer: object({
      name: text,
      applied: { type: 'boolean' },
      'position?': position,
      'failed?': list({ type: 'object' }),
      'warnings?': list(text),
    }),
  },
  'GET /v1/tenants/:tenant/schema': {
    summary: 'Migrations and tables.',
    query: { consistency },
    answer: object({ migrations: list({ type: 'object' }), tables: list({ type: 'object' }) }),
  },
  'GET /v1/tenants/:tenant/projections': {
    summary: 'How far each table is, and why one stopped.',
    answer: object({
      projections: list(
        object({
          name: text,
          state: { enum: ['live', 'backfilling', 'failed'] },
          position,
          rows: whole,
          bytes: whole,
          parked: whole,
          error: { type: ['string', 'null'] },
        }),
      ),
      tip: position,
    }),
  },
  'POST /v1/tenants/:tenant/projections/:name': {
    path: '/v1/tenants/{tenant}/projections/{name}:rebuild',
    summary:
      'Makes the tables of the tenant again from the log, on this node, while the old ones answer.',
    answer: object({ name: text, rows: whole }),
  },
  'POST /v1/tenants/:tenant/parked-events': {
    summary: 'Parks the event that stops a projection, which then resumes, on every node.',
    body: object({ projection: text, position }),
    answer: object({ name: text, state: text, position, parked: whole }),
  },
  'GET /v1/tenants': {
    summary: 'All tenants.',
    answer: object({ tenants: list(object({ id: whole, name: text })) }),
  },
  'POST /v1/tenants': {
    summary: 'Makes a tenant, with keys and tables of its own.',
    body: object({ id: { type: 'integer', minimum: 1 }, name: text }),
    answer: object({ id: whole, name: text, position }),
    status: 201,
  },
  'DELETE /v1/tenants/:tenant': {
    summary: 'Erases a tenant permanently: its key and its tables are destroyed on every node.',
    answer: object({ job: position }),
    status: 202,
  },
  'GET /v1/directory/tenants/:tenant': {
    summary: 'The region where a tenant lives, and who answers there.',
    answer: { type: 'object' },
  },
  'GET /v1/log/key': {
    summary: 'The key that verifies checkpoints and receipts.',
    answer: text,
    answerType: 'text/plain',
  },
  'GET /v1/log/checkpoint': {
    summary: 'Size and root of the log, signed (C2SP tlog-checkpoint).',
    answer: text,
    answerType: 'text/plain',
  },
  'GET /v1/log/tile/:level/*': {
    path: '/v1/log/tile/{level}/{tile}',
    summary: 'Hashes or leaves of the log (C2SP tlog-tiles).',
    answerType: 'application/octet-stream',
  },
  'GET /v1/log/segments/:segment': {
    summary: 'Bytes of a segment. Public while events are encrypted.',
    query: { from: 'first byte', to: 'the byte after the last' },
    answerType: 'application/octet-stream',
  },
  'POST /v1/keys/rewrap': {
    summary: 'Wraps the signing key and the keys of all tenants with the current master key.',
    answer: object({ tenants: whole, position }),
  },
  'POST /v1/log/seal': {
    summary: 'Ends the current segment, so that a backup can have it.',
    answer: object({ segments: whole }),
  },
  'POST /v1/log/repair': {
    summary: 'Checks the records of this node, and takes damaged ones from the other nodes.',
    answer: object({ positions: whole, repaired: list(place), damaged: list(place) }),
  },
  'GET /v1/status': { summary: 'How this node is.', answer: { type: 'object' } },
  'GET /v1/cluster': { summary: 'How all nodes are.', answer: { type: 'object' } },
  'POST /v1/cluster/finalize': {
    summary: 'Finishes an upgrade: opens the new feature gates, which rules out a downgrade.',
    answer: object({ gates: list(text) }),
  },
  'POST /v1/cluster/erasures': {
    summary: 'Repeats erasures that a recovery has lost. Only a node may ask the leader for this.',
    body: object({ tenant: whole, pseudonyms: list(text), 'mark?': text }),
    answer: { type: 'object' },
  },
  'GET /v1/jobs/:job': {
    summary: 'Whether an erasure is done on all nodes.',
    answer: object({
      state: { enum: ['done', 'running'] },
      nodes: list(whole),
      waits_for: list(text),
      'changes?': erasureReport,
    }),
  },
  'GET /v1/jobs/:job/changes': {
    summary: 'What an erasure changed in the tables of this node.',
    answer: erasureReport,
  },
  'GET /v1/configuration': { summary: 'The configuration in force.', answer: { type: 'object' } },
  'GET /v1/master-key': {
    summary: 'The master key, for a node that joins.',
    answer: text,
    answerType: 'text/plain',
  },
  'GET /v1/backup/state': {
    summary: 'What a backup needs beside the segments.',
    query: {
      from: 'adds the journal of appends and cursor moves from this position on',
      part: 'summary, keys or ids; all when absent',
      since: 'with part: only the stream keys or the ids of the records from this position on',
    },
    answerType: 'application/x-ndjson',
  },
  'POST /v1/backup/reports': {
    summary: 'Records that a backup is complete, for the metrics and `clustor why`.',
    body: object({
      kind: { enum: ['snapshot', 'stream'] },
      position: whole,
      'interval_ms?': whole,
    }),
    answer: { type: 'object' },
  },
  'GET /openapi.json': { summary: 'This document.', answer: { type: 'object' } },
  'GET /health': probe('Whether the process lives.', health),
  'GET /healthz': probe('The same as /health.', health),
  'GET /livez': probe('The same as /health.', health),
  'GET /ready': probe('Whether the node should get requests; 503 when not.', readiness),
  'GET /readyz': probe('The same as /ready.', readiness),
  'GET /metrics': { summary: 'Metrics of Prometheus.', answer: text, answerType: 'text/plain' },
  'GET /status': { summary: 'The same as /v1/status, for probes.', answer: { type: 'object' } },
}
