/** What `standby` does to a separate migrator, from the node's thread. */
import type { ApplicationEnding, Node } from '../../index.js'
import { standbyMountOf } from '../../node/databases/mounts.js'
import type { Mount } from '../../node/databases/mounts.js'
import { applicationsOf } from '../../node/standby/applications.js'
import { note, releaseMsOf } from './shared.js'
import type { StartConfig } from './shared.js'

export type MigratorEnd = (how: ApplicationEnding) => Promise<void>

/** Call it before the migrator begins. @returns what to call when it has ended, if anything. */
export function watchMigrator(
  node: Node,
  opened: readonly Mount[],
  config: StartConfig,
): MigratorEnd | null {
  const applications = applicationsOf(node)
  const mounts = opened.map(standbyMountOf)
  if (!config.migratorTakesOver) {
    for (const mount of mounts) {
      mount.interceptFirstCommit(async ({ draft, writer, deadline }) => {
        const write = await writer.commit(draft, deadline)
        const active = applications.reportMigration(mount)
        if (active !== null)
          note(
            `this migrator has changed the database ${mount.partition}, although the application on ${active} has not ended, so its later writes may miss the migration. With migratorTakesOver = true, a migrator stops it first`,
          )
        return write
      })
    }
    return null
  }
  const migrator = applications.migrate(mounts, {
    failoverMs: config.failoverMs,
    onTakeover: () => note(`the migrator on ${node.nodeId} has taken over, because it has changes`),
  })
  for (const mount of mounts) mount.interceptFirstCommit((commit) => migrator.commit(mount, commit))
  note(`${node.nodeId} is a standby, and its migrator takes over only if it changes a database`)
  return (how) => migrator.release(how, releaseMsOf(config))
}
