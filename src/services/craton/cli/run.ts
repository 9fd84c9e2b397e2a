import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { formatTable, jsonLine, runProgram } from 'clustor/service'
import type { Command } from 'commander'
import { CratonClient } from '../client/client.js'
import { adminSocketName } from '../server/api/admin-socket.js'
import { loadConfig } from '../server/config/config.js'
import { finishHelp } from './help.js'

/** What every command of craton-admin understands. */
export interface CommonOptions {
  readonly server?: string
  readonly tenant: string
  readonly json?: true
  readonly apiKey?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsCa?: string
}

const defaultServer = '127.0.0.1:7000'

/** Parses the arguments and runs; a refusal is one line and exit code 1. */
export const runCommand = (program: Command): Promise<void> =>
  runProgram(finishHelp(program), {
    describe: (error) => {
      const { code, name, message } = error as NodeJS.ErrnoException
      return `${program.name()}: ${message} (${code ?? name})`
    },
  })

/** Options of every command; they stand before or after its name. */
export const common = (command: Command): CommonOptions => command.optsWithGlobals<CommonOptions>()

/** For commands that write or wait, and so should outlast an election or a restart. */
export const patient = { retryMs: 15_000 }

/** By default a node that is down is reported within a second. */
export function connect(
  { server, tenant, apiKey, ...files }: CommonOptions,
  { retryMs } = { retryMs: 1000 },
): CratonClient {
  const tls = Object.entries({ cert: files.tlsCert, key: files.tlsKey, ca: files.tlsCa }).flatMap(
    ([name, file]) => (file === undefined ? [] : [[name, readFileSync(file)] as const]),
  )
  const known = apiKey ?? process.env['CRATON_API_KEY']
  return new CratonClient({
    endpoints: endpoints(server),
    tenant,
    retryMs,
    tls: Object.fromEntries(tls),
    ...(known === undefined ? {} : { apiKey: known }),
  })
}

/** The nodes to ask: those that are named, else the one of this machine, by the socket that only its owner may use. */
export function endpoints(server = process.env['CRATON_SERVER']): string[] {
  if (server === undefined) {
    const socket = adminSocket()
    return [socket === null ? `http://${defaultServer}` : `unix:${socket}`]
  }
  return server
    .split(',')
    .map((address) =>
      /^(https?:\/\/|unix:)/.test(address) ? address.replace(/\/$/, '') : `http://${address}`,
    )
}

/** Where the configuration says that a node keeps its files. */
function adminSocket(): string | null {
  try {
    const { storage } = loadConfig(process.env['CRATON_CONFIG'], process.env, {})
    const socket = path.join(storage.data_dir, adminSocketName)
    return existsSync(socket) ? socket : null
  } catch {
    return null
  }
}

/** JSON for programs, `text` for people. */
export function print({ json }: CommonOptions, value: unknown, text: () => string): void {
  console.log(json === true ? jsonLine(value) : text())
}

/** Columns as wide as their widest cell. */
export function table(rows: readonly (readonly (string | number | null)[])[]): string {
  const cells = rows.map((row) => row.map((cell) => String(cell ?? '')))
  return formatTable(cells, 2)
}
