import type { Node } from 'clustor'
import type { Members } from './members.js'

const announceMs = 500

/** Tells the other nodes where this one's API is, again and again, and hears the same of them. @returns what ends it. */
export function announceApi(node: Node, members: Members): () => void {
  const channel = node.channel('craton-api', {
    receive: (from, payload) => {
      members.hear(from, payload.toString())
    },
  })
  const timer = setInterval(() => {
    const { peers, partitions } = node.status()
    const voters = partitions.flatMap((partition) => partition.voters)
    // A node that is gone, and that neither votes nor is configured, has been given up.
    members.follow(
      peers.filter(({ state, replica }) => state === 'connected' || voters.includes(replica)),
    )
    for (const { name } of members.others) channel.send(name, Buffer.from(members.self.apiAddress))
  }, announceMs)
  return () => {
    clearInterval(timer)
    channel.close()
  }
}
