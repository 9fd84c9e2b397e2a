import path from 'node:path'
import type { Command } from 'commander'
import type { BackupManifest } from '../control/backup-files.js'
import { ApiClient, ApiError, bodyOf } from './api-client.js'
import { print, printTable, size } from './output.js'

export function backupCommands(program: Command): void {
  const backup = program.command('backup').description('back up and restore the cluster')
  backup
    .command('create')
    .description('take a consistent backup of agents, their state and their mailboxes')
    .option('--type <type>', 'backup type; only full is supported', 'full')
    .requiredOption('--destination <place>', 'a folder on the node, or s3://bucket/prefix')
    .option('--compress', 'compress with gzip')
    .action(async (flags: Record<string, unknown>, command: Command) => {
      const answer = await ApiClient.of(command).post<BackupManifest>('/v1/backups', bodyOf(flags))
      print(command, answer, (manifest) => printBackups([manifest], 'created'))
    })
  backup
    .command('list')
    .description('list the backups of this cluster')
    .action(async (_flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).get<{ rows: BackupManifest[] }>('/v1/backups')
      print(command, answer, ({ rows }) => printBackups(rows, 'recorded'))
    })
  backup
    .command('verify')
    .description('read a backup and compare it with its manifest')
    .requiredOption('--id <id>', 'the id that `backup create` printed')
    .action(async ({ id }: { id: string }, command: Command) => {
      const route = `/v1/backups/${encodeURIComponent(id)}/verify`
      const answer = await ApiClient.of(command).post<BackupManifest>(route)
      print(command, answer, (manifest) => printBackups([manifest], 'verified'))
    })
  backup
    .command('restore')
    .description('stage a backup in the data directory of a node; `cluster start` applies it')
    .requiredOption('--id <id>', 'the id that `backup create` printed')
    .requiredOption('--target <folder>', 'data directory of a node on this machine')
    .option('--source <place>', 'location of the backup, if the data directory has no record of it')
    .action(async (flags: { id: string; target: string; source?: string }, command: Command) => {
      await assertStopped(ApiClient.of(command), flags.target)
      // It loads the engine, which no other command needs.
      const { prepareRestore } = await import('../control/restore.js')
      const manifest = await prepareRestore(flags)
      print(command, manifest, () => {
        printBackups([manifest], 'ready')
        console.log('next: caxton cluster start --verify')
      })
    })
}

/** A backup laid ready under a running node would undo everything at its next restart, perhaps weeks later. */
async function assertStopped(api: ApiClient, target: string): Promise<void> {
  const running = await api.get<{ node: string; directory: string }>('/v1/config').catch(() => null)
  if (running?.directory !== path.resolve(target)) return
  throw new ApiError(
    'ERR_RUNNING',
    409,
    `${running.node} is running on ${target}`,
    'caxton cluster stop --all',
  )
}

function printBackups(manifests: readonly BackupManifest[], status: string): void {
  printTable(
    ['ID', 'SIZE', 'INDEX', 'STATUS'],
    manifests.map(({ id, bytes, index }) => [id, size(bytes), index, status]),
  )
}
