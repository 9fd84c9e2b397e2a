import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import type { ExecutionContext } from 'ava'
import { inPackage, until } from './commands.js'
import type { Site } from './site.js'

// The helper belongs to the tests of the engine, which its package does not export.
const { s3ServerMissing, startS3Server } = (await import(
  inPackage('../../../dist/test/support/s3-server.js')
)) as {
  s3ServerMissing: string | null
  startS3Server: () => Promise<{ endpoint: string; environment: object; stop(): Promise<void> }>
}

export { s3ServerMissing }

/** What a line is to answer. `before` brings about the situation that the line is for. */
export type Step = readonly [
  words: string,
  output: RegExp,
  more?: {
    readonly on?: string
    readonly code?: number
    readonly before?: (site: Site) => Promise<unknown>
  },
]

export const says =
  (route: string, wanted: RegExp, on = 'node-1') =>
  (site: Site): Promise<unknown> =>
    until(() => site.call(on, route), wanted)

export async function startEmptyNode(site: Site): Promise<void> {
  site.start('new-node')
  await until(
    async () => (await site.shell('node-1', 'curl -s new-node:8080/healthz')).output,
    /ok/,
  )
}

export async function serveS3(t: ExecutionContext, site: Site): Promise<void> {
  const s3 = await startS3Server()
  t.teardown(() => s3.stop())
  const { port, hostname } = new URL(s3.endpoint)
  const relay = createServer((socket) =>
    pipeline(socket, connect(Number(port), hostname), socket, () => undefined),
  )
  Object.assign(site.environment, s3.environment, {
    AWS_ENDPOINT_URL: `http://${await site.serve(relay)}`,
  })
}
