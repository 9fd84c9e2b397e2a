import type { ClustorError } from '../../base/errors.js'
import type { Deadline } from '../../database/mount/deadline.js'
import type { MountedDatabase } from '../../database/mount/mounted-database.js'
import type { ApplicationFence } from '../../database/standby/fence.js'
import type { Replica } from '../../replica/replica.js'
import type { Announcements } from './announcements.js'

/** What an application with `standby` needs from its node. */
export interface StandbyPorts {
  readonly node: string
  readonly announcements: Announcements
  readonly closing: AbortSignal
  readonly onProblem: (error: ClustorError) => void
  /** @throws ERR_GATE_CLOSED */
  assertGateOpen(): void
  mayUse(gate: 'standby' | 'release-0-8'): boolean
  hasPeers(): boolean
  replica(partition: string): Replica | undefined
  /** For the fence itself, so without a claim. */
  database(partition: string): MountedDatabase
  /** As `Announcements.silenceOf`, on the leader of the database. */
  silenceAtLeader(partition: string, fence: ApplicationFence): Promise<number>
  /** As `Standby.assertReady`, on that node. */
  assertReadyOn(node: string): Promise<unknown>
  requestLeadership(partition: string): Promise<unknown>
}

/** One of its mounts. */
export interface StandbyMount {
  readonly partition: string
  readonly staleMs: number
  readonly timeoutMs: number
  /** The one that its connections use. */
  readonly database: MountedDatabase
  /** These two are those of `MountServer`. */
  confirm(deadline: Deadline): Promise<void>
  endStaleReads(): void
}

/** One process of the application. */
export interface Identity {
  readonly id: string
  readonly failoverMs: number
}
