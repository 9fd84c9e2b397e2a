import { Readable } from 'node:stream'
import type { FastifyInstance } from 'fastify'
import { CratonError } from '../../core/errors.js'
import type { Services } from '../services.js'

const tileWidth = 256
/** A tile does not change, but a log that was restored from a backup may be served at the same address. */
const tileCaching = 'public, max-age=3600'
/** Anybody may check the log. */
const open = { config: { access: 'public' } } as const

interface TileParameters {
  readonly level: string
  readonly '*': string
}

/** The log as everybody may check it: C2SP tlog-tiles. */
export function logRoutes({
  config,
  notary,
  replica,
}: Services): (app: FastifyInstance) => Promise<void> {
  return async (app) => {
    app.get('/v1/log/key', open, (_request, reply) =>
      reply.type('text/plain').send(`${notary.verifier}\n`),
    )
    app.get('/v1/log/checkpoint', open, (_request, reply) =>
      reply
        .header('cache-control', 'no-store')
        .type('text/plain; charset=utf-8')
        .send(notary.checkpoint()),
    )
    app.get<{ Params: TileParameters }>('/v1/log/tile/:level/*', open, ({ params }, reply) => {
      const { index, width } = readTilePath(params['*'])
      const body =
        params.level === 'entries'
          ? entryBundle(index, width)
          : replica.log.readTile(Number(params.level), index * tileWidth, width)
      const isWhole = params.level === 'entries' ? body !== null : body?.length === width * 32
      if (body === null || !isWhole)
        throw new CratonError('not_found', 'the log has no such tile yet')
      return reply.header('cache-control', tileCaching).type('application/octet-stream').send(body)
    })
    app.get<{ Params: { segment: string }; Querystring: { from?: string; to?: string } }>(
      '/v1/log/segments/:segment',
      // Without keys a segment tells nothing, and a new node has none yet.
      { config: { access: config.encryption.enabled ? 'public' : 'admin' } },
      ({ params, query }, reply) => {
        const { segment: last, segmentBytes } = replica.log.end
        const segment = Number(params.segment)
        const bytes = segment === last ? segmentBytes : replica.log.sealedBytes(segment)
        const [from, to] = [Number(query.from ?? 0), Number(query.to ?? bytes)]
        if (!(segment <= last && from >= 0 && from <= to && to <= bytes)) {
          throw new CratonError(
            'not_found',
            `the log has no such bytes; segment ${last} is its last`,
          )
        }
        const pieces = replica.log.readSegment(segment, from, to)
        return reply.type('application/octet-stream').send(Readable.from(pieces))
      },
    )
    await Promise.resolve()
  }

  /** Leaves with their lengths, as tlog-tiles has them. */
  function entryBundle(index: number, width: number): Buffer | null {
    const leaves: Buffer[] = []
    while (leaves.length < width) {
      const records = replica.log.read(index * tileWidth + leaves.length, width - leaves.length)
      if (records.length === 0) return null
      for (const { head } of records) {
        const leaf = Buffer.from(head)
        const length = Buffer.alloc(2)
        length.writeUInt16BE(leaf.length)
        leaves.push(Buffer.concat([length, leaf]))
      }
    }
    return Buffer.concat(leaves)
  }
}

/** `x001/x234/067` is 1234067; `.p/W` follows when the tile is not full. @throws not_found. */
function readTilePath(path: string): { readonly index: number; readonly width: number } {
  const match = /^((?:x\d{3}\/)*\d{3})(?:\.p\/(\d{1,3}))?$/.exec(path)
  const width = Number(match?.[2] ?? tileWidth)
  if (match === null || width < 1 || width > tileWidth) {
    throw new CratonError('not_found', `${path} names no tile`)
  }
  return { index: Number((match[1] ?? '').replace(/[x/]/g, '')), width }
}
