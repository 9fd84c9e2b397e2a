import { shellWord } from '../base/shell-word.js'
import type { ClientAddressFacts, Facts, LossyLinkFacts, SiteFacts } from './facts.js'
import { inPartitions, row, when } from './reason-row.js'
import { forceCommand, keysFlag, listOf } from './remedies.js'

export interface LostQuorums {
  readonly nodes: readonly string[]
  readonly partitions: readonly string[]
}

/** The rows of the table in reasons.ts that are about nodes that are down, cut off or removed. */
export const nodeReasons = {
  'node-removed': row({
    rank: 'fault',
    meaning: 'The node was removed from its cluster, and still runs with its old data.',
    check: 'lifecycle',
    errors: [],
    find: ({ isRemoved = false, node }) => when(isRemoved, node, {}),
    sentence: (_, node) => `${node} was removed from the cluster, and the other nodes reject it`,
    help: 'Stop it. To add it again as a new node, run `clustor recover set-aside DATA_DIR` on its machine and start it. That deletes nothing.',
    helpOf: (_, { node, site }) =>
      site.commands === null
        ? `Stop ${node}. To add it again as a new node, run \`clustor recover set-aside ${shellWord(site.dataDir)}${keysFlag(site)}\` on its machine and start it. That deletes nothing.`
        : `Stop ${node}. To add it again as a new node, rename its data directory and start it with \`${site.commands.start}\`. Keep the old directory until the node has caught up.`,
  }),
  'packets-lost': row<LossyLinkFacts>({
    rank: 'fault',
    meaning:
      'The link from another node stalled for 200 ms three times within 30 s, or lost three large probes in a row but no small ones. A node that all such links share is named as the cause.',
    check: null,
    errors: [],
    find: ({ lossyLinks = [] }) =>
      lossyLinks.map((evidence) => ({ subject: evidence.peer, evidence })),
    sentence: ({ peer, count, dropsLarge }, node) =>
      dropsLarge === true
        ? `Large packets from ${node} to ${peer} are dropped, while small ones arrive`
        : `Packets from ${peer} to ${node} are being lost or delayed: the connection stalled ${count} times within 30 s`,
    help: 'Check the network between the two machines for errors (`ip -s link`) and for a path that drops large packets (`tracepath`). `clustor nodes list` shows their addresses.',
  }),
  'quorum-lost': row<LostQuorums>({
    rank: 'outage',
    meaning: 'The node cannot reach a majority of the voters of a partition.',
    check: null,
    errors: [],
    find: ({ lostQuorums = [], node }) =>
      when(lostQuorums.length > 0, node, {
        nodes: [...new Set(lostQuorums.flatMap(({ absent }) => absent))].sort(),
        partitions: lostQuorums.map(({ partition }) => partition),
      }),
    sentence: ({ nodes, partitions }, node) =>
      `${node} cannot reach ${listOf(nodes)}, so ${listOf(partitions)} ${partitions.length > 1 ? 'have' : 'has'} lost quorum`,
    help: 'Start the missing nodes, or repair the network. Keep every data directory. Only if they are permanently lost, stop the most advanced survivor, run `clustor recover force DATA_DIR --yes` there, and start it again.',
    helpOf: regainQuorum,
  }),
  'node-unreachable': row({
    rank: 'outage',
    meaning: 'There is no connection to another node.',
    check: null,
    errors: ['ERR_CONNECTION_LOST'],
    find: ({ unreachable }) =>
      unreachable.map((evidence) => ({ subject: evidence.node, evidence })),
    sentence: ({ node: other, address, error }, node) =>
      `${node} cannot reach ${other} at ${address}: ${error}`,
    help: 'Start that node, or check the network and firewall. If it does not start, `clustor why` on its machine shows its last error.',
    helpOf: ({ node: other, error, isRejected = false }, { site }) =>
      recordAdvice(other, error) +
      (isRejected
        ? `${other} is running, but the connection is rejected. Run \`clustor why\` on the machines of both nodes.`
        : startAgain(other, site)),
  }),
  'client-address-unreachable': row<ClientAddressFacts>({
    // A firewall may keep the nodes from each other's client ports on purpose.
    rank: ({ wasReachable }) => (wasReachable ? 'outage' : 'note'),
    meaning:
      'A connected node has failed three probes of its client address in a row. It is a note if that address has never answered the reporting node.',
    check: null,
    errors: [],
    find: ({ unreachableClients = [] }) =>
      unreachableClients.map((evidence) => ({ subject: evidence.node, evidence })),
    sentence: ({ node: other, address, error }, node) =>
      `${other} runs, but its client address ${address} is unreachable from ${node}: ${error}`,
    help: 'Check the firewall and the `clientListen` of that node, which `clustor nodes list` shows, and drain the node meanwhile.',
    helpOf: ({ node, error, reachedBy }, facts) =>
      recordAdvice(node, error) +
      (reachedBy === undefined
        ? clientAddressHelp(node)
        : `That address answers ${reachedBy}, so check the network and firewall between ${facts.node} and ${node}.`),
  }),
  'replica-silent': row({
    meaning: 'A replica does not respond to its leader.',
    check: null,
    errors: [],
    find: inPartitions(({ silent }) => (silent.length > 0 ? silent.join(' and ') : null)),
    sentence: ({ partition, value }, node) =>
      `The leader of ${partition}, ${node}, gets no response from ${value}`,
    help: 'Start that node; until then the partition tolerates fewer failures. If it does not start, `clustor why` on its machine shows its last error.',
    helpOf: ({ value }, { site }) => startAgain(String(value), site),
  }),
} as const

export const clientAddressHelp = (node: string): string =>
  `Check the firewall and the \`clientListen\` of ${node}. Meanwhile, \`clustor nodes drain ${shellWord(node)}\` moves its leaderships to nodes that clients can reach. Afterwards, run \`clustor nodes resume ${shellWord(node)}\`.`

/** Empty unless the error says what a host name has resolved to. */
const recordAdvice = (node: string, error: string): string => {
  const [, host, addresses] = /\((\S+) resolved to ([^)]+)\)$/.exec(error) ?? []
  return host === undefined
    ? ''
    : `If ${node} is not at ${addresses}, correct the DNS record of ${host}. `
}

const startWith = ({ commands }: SiteFacts): string =>
  commands === null ? '' : ` with \`${commands.start}\``

const startAgain = (node: string, site: SiteFacts): string =>
  `Start ${node}${startWith(site)}, or check the network and firewall. If it does not start, \`clustor why\` on its machine shows its last error. If it is permanently lost, remove it from the cluster.`

function regainQuorum({ nodes }: LostQuorums, facts: Facts): string {
  const { node, site } = facts
  const restart = `Start ${listOf(nodes)}${startWith(site)}, or repair the network. Keep every data directory.`
  const risk = 'which can lose the latest acknowledged writes'
  if (!isSoleSurvivor(facts)) {
    return `${restart} If they are permanently lost, compare the surviving copies before you force a recovery, ${risk}: docs/specification.md, "Lost quorum".`
  }
  const removals = nodes.map((lost) => `\`clustor nodes remove ${lost}\``).join(' and ')
  const cleanUp = site.commands === null ? ` Then run ${removals}.` : ''
  const steps =
    site.commands?.lostMajority ??
    `stop ${node}, run \`${forceCommand(site)}\` on its machine, and start it again.${cleanUp}`
  return `${restart} Only if they are permanently lost, force a recovery, ${risk}: ${steps}`
}

/** Forcing is suggested only where no better copy is in sight: no other node shows a sign of life, and the replicas here are intact. */
function isSoleSurvivor(facts: Facts): boolean {
  const { connected = [], unreachable, repairing, partitions, certificateMs } = facts
  return (
    connected.length === 0 &&
    repairing.length === 0 &&
    (certificateMs ?? Infinity) > 0 &&
    unreachable.every(({ isRejected }) => isRejected !== true) &&
    partitions.every(({ stopped }) => stopped === null)
  )
}
