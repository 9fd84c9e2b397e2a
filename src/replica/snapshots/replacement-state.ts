/** Fetches another replica's state to take the place of this one's. The log stays, so the replica keeps storing and voting. */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { freeBytesAt } from '../../os/free-space.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import { fetchMissing } from './installation.js'
import type { InstallationPorts } from './installation.js'
import { fetchManifest } from './manifest-pieces.js'
import { unlessAborted } from './unless-aborted.js'

export interface ReplacementPorts extends Pick<InstallationPorts, 'pull' | 'appliedIndex'> {
  whenDurable(index: LogIndex): Promise<void>
  readonly store: SnapshotStore
  /** Whether Raft is installing a snapshot, which uses the same directory and replaces the state anyway. */
  readonly isInstalling: () => boolean
  readonly signal: AbortSignal
}

export interface ReplacementRequest {
  readonly from: ReplicaId
  /** Has that replica make a copy, of a later entry than any snapshot here. */
  readonly prepare: () => Promise<unknown>
  /** Closes the replica, and then calls `adopt`, after which a start restores the copy. `own` is its newest snapshot until then. */
  readonly swap: (adopt: () => Promise<unknown>, own: StoredSnapshot | null) => void
}

/** The snapshot, the state that is restored from it, and the log that grows meanwhile. */
const roomFactor = 2.25
const waitMs = 20
const waitCountMax = 500

/** No snapshot may be taken meanwhile. @throws if it should be repeated later. */
export async function replaceState(
  ports: ReplacementPorts,
  request: ReplacementRequest,
): Promise<void> {
  const { store, signal } = ports
  // Closing the replica waits for this work, and must not wait for a peer.
  await unlessAborted(request.prepare(), signal)
  const received = await receive(ports, request.from)
  // Only then is it certain that the log holds the snapshot's entry, and goes on from it.
  for (let count = 0; ports.appliedIndex() < received.index; count++) {
    if (count === waitCountMax) throw postponed('this replica is behind its leader')
    await pause(waitMs, undefined, { signal })
  }
  await ports.whenDurable(received.index)
  assertUndisturbed(ports)
  request.swap(() => store.adopt(received, 'keep-log'), store.newest)
}

async function receive(ports: ReplacementPorts, from: ReplicaId): Promise<StoredSnapshot> {
  const { store, signal } = ports
  const source = await ports.pull(from, null)
  const close = (): void => source.close()
  signal.addEventListener('abort', close)
  try {
    const manifest = await fetchManifest(source, from)
    if (manifest.base_index <= (store.newest?.index ?? 0))
      throw postponed("the leader's copy is too old")
    assertUndisturbed(ports)
    const incoming = await store.receive(manifest)
    const freeBytes = await freeBytesAt(incoming.snapshot.directory)
    const neededBytes = Math.ceil(roomFactor * incoming.progress.totalBytes)
    if (freeBytes < neededBytes) {
      throw new ClustorError(
        'ERR_DISK_FULL',
        `a new copy needs ${neededBytes} bytes of free disk space`,
      )
    }
    return await fetchMissing(source, incoming)
  } finally {
    signal.removeEventListener('abort', close)
    close()
  }
}

function assertUndisturbed({ signal, store, isInstalling }: ReplacementPorts): void {
  signal.throwIfAborted()
  if (isInstalling() || store.isExpecting) throw postponed('a snapshot is being installed')
}

const postponed = (cause: string): ClustorError =>
  new ClustorError('ERR_BUSY', `the state cannot be replaced yet: ${cause}`)
