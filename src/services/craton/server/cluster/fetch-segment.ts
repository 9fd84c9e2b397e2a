import { buffer } from 'node:stream/consumers'
import { CratonError } from '../../core/errors.js'
import type { ReadCopies } from '../../store/repair.js'
import type { FetchSegment } from '../../store/snapshot.js'
import type { Member, Members } from './members.js'
import type { Peers } from './peers.js'

const silenceMs = 10_000

/** Reads segments from the first other member that has them. */
export function segmentFetcher(members: Members, peers: Peers): FetchSegment {
  return async function* (segment, from, to) {
    const problems: string[] = []
    let start = from
    for (const member of members.others) {
      try {
        const path = `/v1/log/segments/${segment}?from=${start}&to=${to}`
        const { status, body } = await peers.call(member, path, {
          method: 'GET',
          timeoutMs: silenceMs,
        })
        if (status !== 200) throw new Error(`answered ${status}`)
        for await (const chunk of body) {
          const bytes = chunk as Uint8Array
          start += bytes.length
          yield bytes
        }
        return
      } catch (error) {
        problems.push(`node ${member.id}: ${(error as Error).message}`)
      }
    }
    const message = `segment ${segment} of the log cannot be fetched: ${problems.join('; ') || 'there is no other node'}`
    throw new CratonError('unavailable', message)
  }
}

/** Reads a range of a segment from each of the other members that answers. */
export function segmentCopies(members: Members, peers: Peers): ReadCopies {
  return async function* (segment, from, to) {
    for (const member of members.others) {
      const copy = await readCopy(peers, member, { segment, from, to })
      if (copy !== null) yield copy
    }
  }
}

async function readCopy(
  peers: Peers,
  member: Member,
  { segment, from, to }: { segment: number; from: number; to: number | null },
): Promise<Buffer | null> {
  const range = `from=${from}${to === null ? '' : `&to=${to}`}`
  try {
    const { status, body } = await peers.call(member, `/v1/log/segments/${segment}?${range}`, {
      method: 'GET',
      timeoutMs: silenceMs,
    })
    const copy = await buffer(body)
    return status === 200 ? copy : null
  } catch {
    return null
  }
}
