import type { Command } from 'commander'
import type { MemberRow } from '../../client.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { administer } from './nodes.js'

/** `clustor members`: who holds a partition. */
export function addMembers(program: Command, context: CommandContext): void {
  const command = program
    .command('members')
    .description("list a partition's replicas and their lag")
  addClientFlags(command, context).action(async (flags: ClientFlags) => {
    const { partition } = flags
    await administer(flags, context, async (cluster) => {
      const members = await cluster.members({ partition, timeoutMs: flags.timeout })
      const head = ['node', 'id', 'role', 'lag', '']
      return { table: { head, rows: members.map(cellsOf) }, json: { partition, members } }
    })
  })
}

/** `clustor transfer`: another node leads. */
export function addTransfer(program: Command, context: CommandContext): void {
  const command = program
    .command('transfer [node]')
    .description("transfer a partition's leadership, by default to the most up-to-date voter")
  addClientFlags(command, context).action(async (to: string | undefined, flags: ClientFlags) => {
    const { partition, timeout: timeoutMs } = flags
    await administer(flags, context, async (cluster) => {
      const { leader } = await cluster.transferLeadership({
        partition,
        timeoutMs,
        ...(to === undefined ? {} : { to }),
      })
      return { line: `${leader} leads partition ${partition}`, json: { partition, leader } }
    })
  })
}

const cellsOf = ({ node, replica, role, lagEntries, isActive }: MemberRow): string[] => [
  node ?? '-',
  String(replica),
  role,
  String(lagEntries),
  isActive ? '' : 'not heard of',
]
