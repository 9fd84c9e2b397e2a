import type { FastifyInstance } from 'fastify'
import type { BackupManifest } from '../control/backup-files.js'
import { inBackupThread } from '../control/backup-thread.js'
import { catalogPrefix, createBackup } from '../control/backup.js'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { needed } from './operations.js'

interface BackupBody {
  readonly type?: string
  readonly destination?: string
  readonly compress?: boolean
}

/** Backups of everything that the cluster agrees on. */
export function backupRoutes(host: Host, app: FastifyInstance): void {
  app.get('/v1/backups', () => ({ rows: catalogOf(host) }))
  app.post<{ Body: BackupBody }>('/v1/backups', ({ body }) => {
    const { type = 'full', compress = false } = body
    if (type !== 'full') {
      throw new CaxtonError('ERR_BACKUP_TYPE', 400, `there are no ${type} backups; use full`)
    }
    return createBackup(host, { destination: needed('destination', body.destination), compress })
  })
  app.post<{ Params: { id: string } }>('/v1/backups/:id/verify', async ({ params: { id } }) => {
    const known = catalogOf(host).find((manifest) => manifest.id === id)
    if (known === undefined) {
      throw new CaxtonError('ERR_NO_BACKUP', 404, `the cluster knows no backup ${id}`, {
        help: 'caxton backup list',
      })
    }
    const manifest = await inBackupThread([], () => ({ verify: known }))
    return { ...manifest, status: 'sound' }
  })
}

const catalogOf = ({ machine }: Host): BackupManifest[] =>
  [...machine.settings]
    .filter(([key]) => key.startsWith(catalogPrefix))
    .map(([, manifest]) => manifest as BackupManifest)
