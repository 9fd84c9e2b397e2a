import type { Command } from 'commander'
import { Argument } from 'commander'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { administer } from './nodes.js'

const roleNames = ['observer', 'client', 'operator', 'admin', 'node'] as const

/** `clustor roles`: what holders of certificates may do that do not name a role themselves. */
export function addRoles(program: Command, context: CommandContext): void {
  const roles = program
    .command('roles')
    .description('assign roles to certificates from an external CA')
  const name = 'as the certificate has it: spiffe://mesh/web or web.example'
  addClientFlags(
    roles.command('list').description('show the names that have a role'),
    context,
  ).action((flags: ClientFlags) =>
    administer(flags, context, async (cluster) => {
      const table = await cluster.roles()
      const rows = Object.entries(table).map(([owner, role]) => [owner, role])
      return { table: { head: ['name', 'role'], rows }, json: { roles: table } }
    }),
  )
  addClientFlags(
    roles.command('set').description('give a name a role, on every node').argument('<name>', name),
    context,
  )
    .addArgument(new Argument('<role>', 'what it may do').choices(roleNames))
    .action((owner: string, role: (typeof roleNames)[number], flags: ClientFlags) =>
      set(owner, role, flags, context),
    )
  addClientFlags(
    roles.command('remove').description("remove a name's role").argument('<name>', name),
    context,
  ).action((owner: string, flags: ClientFlags) => set(owner, 'none', flags, context))
}

const set = (
  name: string,
  role: (typeof roleNames)[number] | 'none',
  flags: ClientFlags,
  context: CommandContext,
): Promise<void> =>
  administer(flags, context, async (cluster) => {
    await cluster.setRole({ name, role, timeoutMs: flags.timeout })
    const line =
      role === 'none' ? `${name} no longer has a role` : `${name} now has the role ${role}`
    return { line, json: { name, role } }
  })
