import { isIP } from 'node:net'
import type { Command } from 'commander'
import { ClustorError } from '../../client.js'
import { clientTls } from '../../security.js'
import { connect } from '../connect.js'
import { proxyConsole } from '../console-proxy.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { knownNodes } from '../known-nodes.js'

/** What the status of a node says of its listeners. */
interface Listening {
  readonly node: string
  readonly cluster: string
  readonly clientListen: string
  readonly adminListen: readonly string[]
}

/** `clustor console`: says where a browser finds the console, and is the way there when it asks for a certificate. */
export function addConsole(program: Command, context: CommandContext): void {
  addClientFlags(
    program
      .command('console')
      .description("print the console's URL; with --identity, run a local proxy to it"),
    context,
  ).action(async (flags: ClientFlags) => {
    const { output, signal } = context
    const place = await findConsole(flags, context)
    if ('url' in place) {
      say(place.url, flags, context)
      return
    }
    say(await proxyConsole(place, signal), flags, context)
    if (!flags.json) output.note('Press Ctrl-C to stop the proxy.')
    await context.stopped()
  })
}

const say = (url: string, { json }: ClientFlags, { output }: CommandContext): void => {
  if (json) output.json({ console: url })
  else output.line(url)
}

type Place = { readonly url: string } | Parameters<typeof proxyConsole>[0]

/** On the node's own machine the console is plain; from elsewhere it is behind certificates.
 *  @throws ERR_UNAVAILABLE when the node shows it on its own machine only, or not at all. */
async function findConsole(flags: ClientFlags, context: CommandContext): Promise<Place> {
  const { identity } = flags
  await using client = await connect(flags, context)
  const status = await client.status<Listening>({ signal: context.signal })
  const { node, cluster, clientListen, adminListen } = status
  const rows = await knownNodes(client)
  const own = rows.find((row) => row.node === node)?.clientListen ?? clientListen
  const isHere = isLocal(hostOf(own)) || flags.endpoints.some((each) => each.startsWith('unix:'))
  const local = adminListen.find((address) => isLocal(hostOf(address)))
  if (isHere && local !== undefined) return { url: `http://${local}/console` }
  const remote = adminListen.find((address) => !isLocal(hostOf(address)))
  if (remote === undefined || identity === undefined) {
    throw hidden(node, hostOf(own), local, remote)
  }
  const isAnywhere = ['0.0.0.0', '[::]', '::'].includes(hostOf(remote))
  return {
    host: isAnywhere ? hostOf(own) : hostOf(remote),
    port: Number(remote.slice(remote.lastIndexOf(':') + 1)),
    tls: () => clientTls(identity, cluster),
  }
}

function hidden(node: string, host: string, local?: string, remote?: string): ClustorError {
  const port = local?.slice(local.lastIndexOf(':') + 1) ?? ''
  const why =
    remote !== undefined
      ? `${node} requires a certificate for its console: add --identity DIR`
      : local === undefined
        ? `${node} has no admin listener (adminListen)`
        : `${node} serves its console on loopback only: ssh -L ${port}:${local} ${host}, then http://localhost:${port}/console; or set adminListen there`
  return new ClustorError('ERR_UNAVAILABLE', why)
}

const hostOf = (address: string): string => address.slice(0, address.lastIndexOf(':'))

const isLocal = (host: string): boolean =>
  host === 'localhost' || host === '[::1]' || (isIP(host) === 4 && host.startsWith('127.'))
