/** Keeps a cluster from registering two partitions that would share a directory (see letter-case.ts). */
import { readPartitionName } from '../../config/settings.js'
import { differsInCase, ignoresCase, otherOwnerOf, sharedDirectory } from '../common/letter-case.js'
import type { Authority } from './authority.js'
import type { ControlPlane } from './control-plane.js'
import { until } from './until.js'

interface Registrar {
  readonly node: string
  readonly dataDir: string
  readonly authority: Authority
  readonly control: ControlPlane
  /** For the wait after the registration. */
  readonly limit: { readonly timeoutMs: number; readonly signal: AbortSignal }
}

/** Runs `register`, unless the partition's directory would be that of another spelling. @throws ERR_INVALID_ARGUMENT */
export async function registerWithOwnDirectory(
  name: string,
  { node, dataDir, authority, control, limit }: Registrar,
  register: () => Promise<unknown>,
): Promise<void> {
  const isNew = authority.partition(name) === undefined
  const owner = isNew ? otherOwnerOf(dataDir, name) : null
  if (owner !== null) {
    // The files of a partition that was deleted a moment ago may be on their way to the trash.
    await control.hearsAll()
    await control.ready(owner).catch(() => undefined)
    if (otherOwnerOf(dataDir, name) !== null) throw sharedDirectory(name, owner, node)
  }
  if (!isNew || !ignoresCase(dataDir)) {
    await register()
    return
  }
  readPartitionName(name.toLowerCase(), 'createPartition')
  const earlierSpelling = (): string | undefined => {
    const created = authority.partition(name)?.created ?? Infinity
    return authority.state.partitions.find(
      (each) => each.created < created && differsInCase(each.name, name),
    )?.name
  }
  await control.hearsAll()
  const existing = earlierSpelling()
  if (existing !== undefined) throw sharedDirectory(name, existing, node)
  await register()
  // Two callers may have registered two spellings at the same time.
  await until(
    () => control.hearsAll(),
    limit,
    () => `partition ${name} exists, but _control has no leader`,
  )
  const winner = earlierSpelling()
  if (winner === undefined) return
  await control.decide({ kind: 'delete-partition', name })
  // This node may have opened it meanwhile, and lists it until it is closed.
  await control.hearsAll()
  await control.ready(name).catch(() => undefined)
  throw sharedDirectory(name, winner, node)
}
