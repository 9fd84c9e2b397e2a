import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo, Server } from 'node:net'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { ProcessCluster } from 'clustor/testing'
import type { TestProcess } from 'clustor/testing'
import { HttpCaller } from '../../network/http-call.js'
import { attempt, electionTimeoutMs, run, until } from './commands.js'
import type { Ran } from './commands.js'
import { linkDependencies, packageRegistry } from './registry.js'

export const founders = ['node-1', 'node-2', 'node-3']
const machines = [...founders, 'new-node']
/** By its path, because npm puts another program of that name first. */
const nft = '/usr/sbin/nft'
const canIsolate =
  spawnSync('unshare', ['--net', '--mount', '--uts', nft, 'list', 'ruleset']).status === 0

/** A test with a site of its own. @param missing what else it needs and this machine lacks. */
export function siteTest(
  title: string,
  body: (t: ExecutionContext, site: Site) => Promise<void>,
  missing: string | null = null,
): void {
  if (!canIsolate || missing !== null) {
    test.skip(`${title} (needs ${missing ?? 'root and nftables'})`, () => undefined)
    return
  }
  test(title, async (t) => {
    t.timeout(1_200_000)
    const site = new Site(await Site.prepare({ owner: t, names: [] }))
    await site.build()
    await body(t, site)
  })
}

/** The machines of one operator. Each has a network namespace, a host name, a /var/lib and an installation by npm of its own; they
 *  share /etc. So commands and configurations run as they are written. In place of systemd, a node that ends is started again. */
export class Site extends ProcessCluster {
  /** The commands of the test, with their output. */
  readonly transcript: string[] = []
  /** The lines that nodes were started with. */
  readonly started: string[] = []
  /** Of every command and node. The machines do not have this computer's certificates in /etc. */
  readonly environment: NodeJS.ProcessEnv = { NODE_EXTRA_CA_CERTS: undefined }
  /** Of the cluster that `found` or `bootstrap` begins. */
  electionTimeoutMs = electionTimeoutMs
  readonly #prefix = `cx${process.pid}`
  readonly #subnet = `10.${100 + ((process.pid >> 8) % 100)}.${process.pid % 256}`
  /** The machines whose node is started again when it ends. */
  readonly #supervised = new Set<string>()
  readonly #servers: Server[] = []
  #operator = new HttpCaller()

  override get log(): string {
    return [...this.transcript.slice(-10), super.log].join('\n')
  }

  addressOf(name: string): string {
    return `${this.#subnet}.${machines.indexOf(name) + 1}`
  }

  async build(): Promise<void> {
    await sh(`ip link add ${this.#prefix} address 02:00:00:00:00:01 type bridge
      ip address add ${this.#subnet}.254/24 dev ${this.#prefix}; ip link set ${this.#prefix} up`)
    await mkdir(this.path('etc'))
    await linkDependencies(this.path('node_modules'))
    await writeFile(
      this.path('etc/hosts'),
      [
        '127.0.0.1 localhost',
        ...machines.map((name) => `${this.addressOf(name)} ${name}`),
        '',
      ].join('\n'),
    )
    await writeFile(this.path('etc/nsswitch.conf'), 'hosts: files\n')
    await writeFile(
      this.path('systemctl'),
      '#!/bin/sh\n[ "$1" = is-active ] || kill "$(cat /var/lib/pid)"\n',
      { mode: 0o755 },
    )
    const registry = await this.serve(
      createServer(await packageRegistry(this.path('registry'), ['1.1.0', '1.2.0'])),
    )
    Object.assign(this.environment, {
      npm_config_registry: `http://${registry}`,
      npm_config_noproxy: `${this.#subnet}.254`,
      npm_config_cache: this.path('cache'),
      npm_config_audit: 'false',
      npm_config_update_notifier: 'false',
    })
    await run(
      ['npm', 'install', '--prefix', this.path('image'), '@clustor/caxton@1.1.0'],
      this.environment,
    )
    for (const name of machines) await this.#addMachine(name)
  }

  /** Lets all machines reach a server of the test, whatever is cut. @returns host:port */
  async serve(server: Server, port = 0): Promise<string> {
    this.#servers.push(server)
    await once(server.listen(port, `${this.#subnet}.254`), 'listening')
    return `${this.#subnet}.254:${(server.address() as AddressInfo).port}`
  }

  /** Runs a line of an operator's shell on a machine. */
  shell(name: string, line: string): Promise<Ran> {
    return attempt(this.#enter(name, line), this.environment)
  }

  /** The same for a line that keeps running. */
  spawn(name: string, line: string): TestProcess {
    const env = { ...process.env, ...this.environment }
    return this.launch(`${name}$ ${line}`, this.#enter(name, line), { env })
  }

  start(name: string, line = 'caxton server start'): void {
    this.started.push(line)
    const command = this.#enter(name, `echo $$ >/var/lib/pid; exec ${line} --end-with-stdin`)
    const node = this.launch(name, command, { env: { ...process.env, ...this.environment } })
    this.#supervised.add(name)
    node.child.once('exit', () => {
      if (this.#supervised.has(name) && this.process(name) === node) this.start(name, line)
    })
  }

  /** Nobody starts it again. */
  override kill(name: string, signal?: NodeJS.Signals): Promise<number | null> {
    this.#supervised.delete(name)
    return super.kill(name, signal)
  }

  /** Packets between this machine and the others vanish, in both directions. */
  async cut(name: string): Promise<void> {
    const others = machines
      .filter((each) => each !== name)
      .map((each) => this.addressOf(each))
      .join(',')
    const chain = (hook: string, field: string): string =>
      `add chain ip cut ${hook} { type filter hook ${hook} priority 0; }; add rule ip cut ${hook} ip ${field} { ${others} } drop;`
    await sh(
      `ip netns exec ${this.#prefix}-${name} ${nft} 'add table ip cut; ${chain('input', 'saddr')} ${chain('output', 'daddr')}'`,
    )
  }

  async heal(name: string): Promise<void> {
    await sh(`ip netns exec ${this.#prefix}-${name} ${nft} delete table ip cut`)
  }

  /** Three nodes with certificates. */
  async found(): Promise<void> {
    await this.shell('node-1', 'caxton security init-ca --output /etc/caxton/certs')
    await this.bootstrap('caxton server start --bootstrap')
  }

  /** The same when the certificate authority exists. @param line starts the first node. */
  async bootstrap(line: string): Promise<void> {
    await writeFile(
      this.path('etc/caxton/config.yaml'),
      `coordination: { cluster: { bootstrap_expect: 3, election_timeout: ${this.electionTimeoutMs} } }
security: { cluster: { mtls: { enabled: true, ca_cert: /etc/caxton/certs/ca.crt } } }`,
    )
    this.start('node-1', line)
    await this.joinOthers()
  }

  async joinOthers(): Promise<void> {
    for (const name of founders.slice(1)) this.start(name, 'caxton server start --join node-1:7946')
    await this.shell(
      'node-1',
      'cd /etc/caxton/certs; caxton security gen-cert --node-id operator --ca-cert ca.crt --ca-key ca.key --output .',
    )
    const read = (file: string): Promise<Buffer> => readFile(this.path('etc/caxton/certs', file))
    this.#operator = new HttpCaller({
      ca: await read('ca.crt'),
      cert: await read('operator.crt'),
      key: await read('operator.key'),
    })
    await this.whole()
  }

  async whole(names = founders): Promise<void> {
    const wanted = new RegExp(
      `HEALTHY.*"queued_writes":0.*"active":${names.length},"total":${names.length}},"leader":"`,
    )
    for (const name of names) await until(() => this.call(name, '/v1/cluster'), wanted)
  }

  /** Calls the API over TLS. @throws what it refuses. */
  async call<Answer>(name: string, route: string, body?: unknown): Promise<Answer> {
    const url = `https://${this.addressOf(name)}:8080${route}`
    const options = { timeoutMs: 90_000, headers: { host: `${name}:8080` } }
    const answer = await (body === undefined
      ? this.#operator.get(url, options)
      : this.#operator.post(url, body, options))
    if (answer.status >= 300) throw new Error(JSON.stringify(answer.body))
    return answer.body as Answer
  }

  async deploy(name: string, source: string, more: object = {}): Promise<void> {
    await this.call('node-1', '/v1/agents', { agents: [{ name, code: btoa(source), ...more }] })
  }

  override async remove(): Promise<void> {
    this.#supervised.clear()
    await this.killAll()
    this.#operator.close()
    for (const server of this.#servers) server.close()
    for (const name of machines) await attempt(['ip', 'netns', 'delete', `${this.#prefix}-${name}`])
    await attempt(['ip', 'link', 'delete', this.#prefix])
    await super.remove()
  }

  async #addMachine(name: string): Promise<void> {
    const [space, link] = [`${this.#prefix}-${name}`, `${this.#prefix}v${machines.indexOf(name)}`]
    await sh(`cp -a ${this.path('image')} ${this.path(name)}; mkdir ${this.path(name, 'var')}
      ip netns add ${space}; ip link add ${link} type veth peer name eth0 netns ${space}
      ip link set ${link} master ${this.#prefix} up; ip -n ${space} address add ${this.addressOf(name)}/24 dev eth0
      ip -n ${space} link set eth0 up; ip -n ${space} link set lo up`)
  }

  #enter(name: string, line: string): string[] {
    const script = `hostname ${name}; cd ${this.path(name)}; mount --bind var /var/lib; mount --bind ../etc /etc
      PATH=$PWD/node_modules/.bin:${this.directory}:${path.dirname(process.execPath)}:$PATH\n${line}`
    return [
      'ip',
      'netns',
      'exec',
      `${this.#prefix}-${name}`,
      'unshare',
      '--uts',
      '--mount',
      'sh',
      '-ec',
      script,
    ]
  }
}

const sh = (script: string): Promise<string> => run(['sh', '-ec', script])
