import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile } from 'node:fs/promises'
import tls from 'node:tls'
import { promisify } from 'node:util'
import type { ExecutionContext } from 'ava'
import { createAuthority, filesIn, issueCertificate, parseIdentity } from '../../src/security.js'
import { HttpClient } from '../../src/service.js'
import { ProcessCluster, until } from '../../src/testing.js'
import type { PreparedCluster, TestProcess } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { roles } from './gate-programs.js'
import type { Program, Role } from './gate-programs.js'

/** One node of a program, its CA, and callers with certificates of that CA. */
export class GateSite extends ProcessCluster {
  readonly ports = [0, 1, 2, 3].map((offset) => this.port('data', offset))
  readonly #program: Program
  readonly #http = new HttpClient()
  readonly #issued = new Map<string, Promise<string>>()

  static async create(t: ExecutionContext, program: Program): Promise<GateSite> {
    // The node is named after its data directory.
    const options = { owner: t, names: ['data'] }
    const site = new GateSite(await GateSite.prepare(options), program)
    t.teardown(() => site.#http.close())
    await createAuthority(site.path('ca'), { cluster: program.cluster, days: 2 })
    await site.renew()
    return site
  }

  private constructor(prepared: PreparedCluster, program: Program) {
    super(prepared)
    this.#program = program
  }

  /** Starts the node, or restarts it. */
  async start(rules = 'auto', overrides: NodeJS.ProcessEnv = {}): Promise<TestProcess> {
    await this.kill('data')
    const { directory, ports } = this
    const files = filesIn(this.path('node'))
    const { command, env } = this.#program.launch({ directory, files, ports, rules })
    const options = { cwd: directory, env: { ...process.env, ...env, ...overrides } }
    const server = this.launch('data', command, options)
    const serves = async (): Promise<boolean> =>
      Object.values(await this.access('admin/ann')).every((verdict) => verdict === 'ok')
    await until(serves)
    return server
  }

  /** Issues the node's certificate. @returns its serial number. */
  async renew(): Promise<string> {
    const { cluster, node: name } = this.#program
    const identity = { cluster, kind: 'node', name, tenant: null } as const
    const wanted = { identity, hosts: ['127.0.0.1'], validMs: 86_400_000 }
    return (await issueCertificate(this.path('ca'), this.path('node'), wanted)).serial
  }

  /** The directory of a caller's certificate. @param caller `ROLE/NAME` in this cluster, or an alternative name for OpenSSL. */
  identity(caller: string): Promise<string> {
    const issued = this.#issued.get(caller) ?? this.#issue(caller, `caller-${this.#issued.size}`)
    this.#issued.set(caller, issued)
    return issued
  }

  /** @param caller null presents no certificate. */
  async status(caller: string | null, route: string, headers = {}): Promise<number> {
    const [method = '', url = ''] = route.split(' ')
    const json = method === 'POST' ? { 'content-type': 'application/json' } : {}
    const response = await this.#http.request(`https://127.0.0.1:${this.ports[0]}${url}`, {
      method,
      headers: { ...json, ...headers },
      body: method === 'POST' ? '{}' : undefined,
      tls: await this.#tls(caller),
      retryStale: true,
    })
    await response.text()
    return response.status
  }

  async post(caller: string, url: string, body: object): Promise<unknown> {
    const response = await this.#http.request(`https://127.0.0.1:${this.ports[0]}${url}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
      tls: await this.#tls(caller),
      retryStale: true,
    })
    return JSON.parse(await response.text())
  }

  /** For each role, `ok` if the gate lets the caller at all of its routes; else the statuses. */
  async access(caller: string | null, headers = {}): Promise<Partial<Record<Role, string>>> {
    const result: Partial<Record<Role, string>> = {}
    for (const role of roles) {
      const verdicts = new Set<string>()
      for (const route of this.#program.routes[role]) {
        const status = await this.status(caller, route, headers)
        verdicts.add(status === 401 || status === 403 || status >= 500 ? String(status) : 'ok')
      }
      if (verdicts.size > 0) result[role] = [...verdicts].join()
    }
    return result
  }

  /** The serial numbers that the node's TLS ports present, without repetitions. */
  async servedSerials(): Promise<string> {
    const serials = new Set<string>()
    for (const port of [...this.ports.slice(0, this.#program.tlsPortCount), this.ports[3]]) {
      const options = { ...(await this.#tls('admin/ann')), host: '127.0.0.1', port }
      const socket = tls.connect(options)
      await once(socket, 'secureConnect')
      serials.add(socket.getPeerCertificate().serialNumber)
      socket.destroy()
    }
    return [...serials].join()
  }

  /** Runs `clustor` against the node's data directory. @returns all that it printed. */
  async clustor(...words: readonly string[]): Promise<string> {
    const dataDir = this.path('data', this.#program.engineDirectory)
    const { stdout, stderr } = await clustor([...words, '--data-dir', dataDir])
    return stdout + stderr
  }

  async #tls(caller: string | null): Promise<tls.ConnectionOptions> {
    const ca = await readFile(this.path('ca/ca.pem'))
    // A test may send another Host header, which Node.js would check the certificate against.
    const server = { ca, checkServerIdentity: () => undefined }
    if (caller === null) return server
    const { certFile, keyFile } = filesIn(await this.identity(caller))
    return { ...server, cert: await readFile(certFile), key: await readFile(keyFile) }
  }

  async #issue(caller: string, folder: string): Promise<string> {
    const directory = this.path(folder)
    const identity = parseIdentity(`spiffe://${this.#program.cluster}/${caller}`)
    if (identity !== null) {
      await issueCertificate(this.path('ca'), directory, {
        identity,
        hosts: [],
        validMs: 3_600_000,
      })
      return directory
    }
    await mkdir(directory)
    const words = `req -x509 -newkey ed25519 -nodes -days 1 -subj /CN=caller -CA ../ca/ca.pem -CAkey ../ca/ca.key
      -keyout key.pem -out cert.pem -addext basicConstraints=CA:FALSE -addext subjectAltName=${caller}`
    await promisify(execFile)('openssl', words.split(/\s+/), { cwd: directory })
    return directory
  }
}
