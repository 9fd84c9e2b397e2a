import { putAside } from '../../store/aside.js'
import { readIdentity } from '../../store/identity.js'
import type { Config } from '../config/config.js'
import type { Logger } from '../telemetry/log.js'
import type { Members } from './members.js'
import type { Peers } from './peers.js'

const askMs = 2000

/** A node whose cluster went on without it, by `--force-recover`, may hold entries that the others never saw. It puts its files aside and
 *  rejoins; without this, two such nodes would be a majority of the old cluster. */
export async function rejoinRecovered(
  config: Config,
  {
    members,
    peers,
    logger,
  }: { readonly members: Members; readonly peers: Peers; readonly logger: Logger },
): Promise<void> {
  const directory = config.storage.data_dir
  const own = readIdentity(directory)?.log_key.split('+')[0]
  if (own === undefined) return
  const origins = await Promise.all(members.others.map((member) => originOf(peers, member)))
  const newer = origins.find((origin) => isSuccessor(origin, own))
  if (newer === undefined) return
  const aside = putAside(directory)
  const message = 'The cluster went on without this node; its files were put aside, and it rejoins'
  logger.warn({ aside, before: own, origin: newer }, message)
}

async function originOf(peers: Peers, member: Members['self']): Promise<string> {
  try {
    const call = { method: 'GET', timeoutMs: askMs }
    const answer = await peers.call(member, '/v1/log/key', call)
    return answer.status === 200 ? ((await answer.text()).split('+')[0] ?? '') : ''
  } catch {
    return ''
  }
}

/** `craton/shop/4f3ac2/2` comes after `craton/shop/4f3ac2`. */
export function isSuccessor(origin: string, own: string): boolean {
  const [parsed, before] = [origin.split('/'), own.split('/')]
  const isSameLog =
    parsed.length >= 3 && parsed.slice(0, 3).join('/') === before.slice(0, 3).join('/')
  return isSameLog && Number(parsed[3] ?? 1) > Number(before[3] ?? 1)
}
