import { execFile } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { copyFile, mkdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { nodeIds } from './cluster.js'
import type { Bench, Owner } from './harness.js'
import { installed } from './harness.js'
import { startS3Server } from './s3-server.js'

const execute = promisify(execFile)
const clustor = fileURLToPath(new URL('../src/cli/main.js', import.meta.resolve('clustor')))

/** Three machines as a guide imagines them: each has a loopback address with the usual ports, and a folder for its root. Around them are a
 *  certificate authority, S3, and stand-ins for a key service and a collector of spans. */
export class Site {
  /** The bodies that the collector got. */
  readonly traces: string[] = []
  /** The master keys that the key service was asked to wrap with. */
  readonly keyIds = new Set<string>()
  readonly #owner: Owner
  readonly #bench: Bench
  readonly #directory: string
  readonly #network = `127.${randomInt(1, 255)}.${randomInt(256)}`
  readonly #services = new Map<number, string>()
  readonly #environment: NodeJS.ProcessEnv = { ...process.env }
  #collector = ''

  constructor(owner: Owner, bench: Bench) {
    this.#owner = owner
    this.#bench = bench
    this.#directory = bench.directory
  }

  async build(configuration: string): Promise<void> {
    const s3 = await startS3Server()
    this.#owner.teardown(() => s3.stop())
    this.#collector = await this.#serve((body) => ({ received: this.traces.push(body) }))
    Object.assign(this.#environment, s3.environment, {
      AWS_ENDPOINT_URL_S3: s3.endpoint,
      AWS_ENDPOINT_URL_KMS: await this.#serve((body) => this.#answerAsKms(body)),
      PATH: `${path.join(installed, '../../../node_modules/.bin')}:${process.env['PATH'] ?? ''}`,
    })
    await this.#security('init-ca', '--cluster', 'production', '--out', 'ca')
    await Promise.all(nodeIds.map((id) => this.#install(id, configuration)))
  }

  /** A text with the hosts, paths and durations of one machine. */
  on(id: number, given: string): string {
    return given
      .replace(
        /(?<=^|[\s"=])\/(?=(etc|var|tmp|backups|migrations)\/)/g,
        `${this.#directory}/m${id}/`,
      )
      .replace(/(?:craton-)?node(\d):/g, `${this.#network}.$1:`)
      .replace(/0\.0\.0\.0|localhost/g, `${this.#network}.${id}`)
      .replace(/http:\/\/jaeger:\d+/, this.#collector)
      .replace(/s3:\/\/craton-(backups\S*)/, 's3://$1 --once')
      .replace(/(election_timeout_m.. = "\d+)ms/g, '$10ms')
      .replace('iostat -x 1', '$& 1')
  }

  /** Runs a line of the shell. @returns what it printed. @throws unless every command of it ends with 0. */
  async shell(id: number, command: string): Promise<string> {
    const line = command
      .replace('journalctl -u craton -f', 'cat /var/journal')
      .replace(/^curl/, 'curl -fsS')
    const words = ['-o', 'pipefail', '-c', this.on(id, line)]
    return (await execute('bash', words, { env: this.#environmentOf(id) })).stdout
  }

  /** Does what systemd does with a unit of this command; the last one when absent. */
  async start(id: number, command = this.#services.get(id) ?? ''): Promise<void> {
    await this.stop(id)
    const line = this.on(id, `exec ${command} 2>> /var/journal`)
    const child = this.#bench.launch(`m${id}`, ['bash', '-c', line], {
      env: this.#environmentOf(id),
    })
    this.#services.set(id, command)
    await child.printed().catch(async () => {
      throw new Error(await this.shell(id, 'cat /var/journal'))
    })
  }

  async stop(id: number): Promise<void> {
    if (!this.#services.has(id)) return
    if ((await this.#bench.kill(`m${id}`, 'SIGTERM')) !== 0)
      throw new Error(await this.shell(id, 'cat /var/journal'))
  }

  /** Issues a certificate into a folder of a machine. */
  issue(id: number, identity: string, folder: string): Promise<unknown> {
    const host = identity.startsWith('node/') ? ['--host', this.on(id, 'localhost')] : []
    return this.#security(
      'issue',
      '--ca',
      'ca',
      '--as',
      identity,
      ...host,
      '--out',
      this.on(id, folder),
    )
  }

  async #install(id: number, configuration: string): Promise<void> {
    for (const folder of ['/etc/craton', '/var/lib', '/tmp/', '/backups/', '/migrations/']) {
      await mkdir(this.on(id, folder), { recursive: true })
    }
    await this.issue(id, `node/n${id}`, '/tmp/issued')
    for (const [from, to] of Object.entries({
      cert: 'server.crt',
      key: 'server.key',
      ca: 'ca.crt',
    })) {
      await copyFile(this.on(id, `/tmp/issued/${from}.pem`), this.on(id, `/etc/craton/${to}`))
    }
    await writeFile(this.on(id, '/etc/craton/config.toml'), this.on(id, configuration))
  }

  #environmentOf(id: number): NodeJS.ProcessEnv {
    return { ...this.#environment, CRATON_CONFIG: this.on(id, '/etc/craton/config.toml') }
  }

  #security(...words: string[]): Promise<unknown> {
    return execute(process.execPath, [clustor, 'security', ...words], { cwd: this.#directory })
  }

  #answerAsKms(body: string): object {
    const {
      KeyId: id = '',
      Plaintext: plain,
      CiphertextBlob: wrapped,
    } = JSON.parse(body) as Record<string, string>
    const turn = (value = ''): string => Buffer.from(value, 'base64').reverse().toString('base64')
    if (plain === undefined) return { Plaintext: turn(wrapped) }
    this.keyIds.add(id)
    return { CiphertextBlob: turn(plain) }
  }

  async #serve(answer: (body: string) => object): Promise<string> {
    const server = createServer((request, response) => {
      text(request)
        .then((body) => response.end(JSON.stringify(answer(body))))
        .catch(() => response.destroy())
    }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    this.#owner.teardown(() => {
      server.close().closeAllConnections()
    })
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
}
