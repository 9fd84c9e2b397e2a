/** Begins the uploads of a node that drains (docs/reference/backups.md, "When a node stops"). */
import { setTimeout as pause } from 'node:timers/promises'

import type { UploadDeadline } from '../replica/snapshots/upload-deadline.js'
import type { Reconciler } from './control/reconciler.js'
import type { Foundation } from './foundation.js'
import type { PartitionHost } from './partitions/partition-host.js'

interface DrainPorts extends Pick<Foundation, 'archive' | 'members'> {
  readonly host: Pick<PartitionHost, 'all'>
  readonly reconciler: Pick<Reconciler, 'ready' | 'startWaitsFor'>
}

const startMsMax = 2_000

/** Never rejects. A single node also waits for the partitions that its start is opening, because no other node uploads them. */
export async function drainUploads(ports: DrainPorts, deadline: UploadDeadline): Promise<void> {
  const { archive, members, host, reconciler } = ports
  const open = new Set(host.all())
  const uploads = Array.from(open, (replica) => replica.drainBackup(deadline))
  if (archive !== null && members.isAlone && reconciler.startWaitsFor !== null) {
    const ended = new AbortController()
    const waitMs = Math.min(startMsMax, deadline.leftMs / 2)
    const late = pause(waitMs, undefined, { signal: ended.signal })
    await Promise.race([reconciler.ready(), late]).catch(() => undefined)
    ended.abort()
    const opened = host.all().filter((replica) => !open.has(replica))
    uploads.push(...opened.map((replica) => replica.drainBackup(deadline)))
  }
  await Promise.all(uploads)
}
