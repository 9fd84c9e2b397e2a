import type { FastifyInstance } from 'fastify'
import { logStartsOf } from '../cluster/versions.js'
import type { EntryKind } from '../engine/entries.js'
import { flagsOf, versionFlags } from '../engine/installed.js'
import { CeptraError } from '../errors.js'
import type { Services } from '../node/services.js'
import { bodyOf, Fields, observer } from './request.js'

/** A request of 1 MiB grows when it is written as JSON. */
const bodyLimit = 4 * 1024 * 1024

/** What nodes ask of each other. */
export function peerRoutes(app: FastifyInstance, services: () => Services): void {
  app.get('/v1/log-starts', observer, () => logStartsOf(services().partitions))

  app.post<{ Params: { name: string; kind: EntryKind } }>(
    '/v1/partitions/:name/entries/:kind',
    { bodyLimit, config: { role: 'admin' } },
    (request) => {
      const { name, kind } = request.params
      const partition = services().partitions.get(name)
      if (['events', 'activate', 'abort', 'thaw', 'digest', 'reset'].includes(kind))
        return partition.propose(kind, bodyOf(request))
      const fields = new Fields(request, [
        'name',
        'discard',
        'text',
        'from',
        ...versionFlags,
        'epoch',
        'routes',
        'patch',
        'rollback',
      ])

      return partition.propose(kind, JSON.stringify(checked(kind, fields)))
    },
  )
}

/** An entry that the engine cannot read would stop every replica. */
function checked(kind: EntryKind, fields: Fields): object {
  if (kind === 'define') {
    return {
      text: fields.text('text') ?? '',
      from: fields.number('from'),
      ...flagsOf((name) => fields.any(name) === true),
    }
  }
  // The engine checks a patch itself.
  if (kind === 'settings')
    return fields.any('patch') === undefined
      ? { rollback: fields.number('rollback') }
      : { patch: fields.any('patch') }
  if (kind === 'remove')
    return {
      name: fields.text('name') ?? '',
      ...(fields.any('discard') === true && { discard: true }),
    }
  if (kind === 'freeze') return { epoch: fields.number('epoch'), routes: fields.urls('routes') }
  throw new CeptraError('ERR_PAYLOAD_INVALID', `nodes pass on no entries of the kind ${kind}`)
}
