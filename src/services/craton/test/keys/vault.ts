import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { decrypt, encrypt } from '../../keys/cipher.js'

interface Vault {
  readonly key: string
  readonly environment: Record<string, string>
  mayList: boolean
  /** Versions count from 1. */
  readonly disabled: Set<number>
  readonly rotate: () => void
}

/** A mock of Azure Key Vault with one key. It lists one version a page. */
export async function startVault(owner: { teardown(end: () => void): void }): Promise<Vault> {
  const versions = [randomBytes(32)]
  const disabled = new Set<number>()
  const answer = (url: URL, body: string): [number, object] => {
    const [, named, verb] = /^\/keys\/k(?:\/(\d+))?\/(\w+)$/.exec(url.pathname) ?? []
    if (verb === 'versions') {
      const page = Number(url.searchParams.get('page') ?? 1)
      const nextLink = page < versions.length ? `${vault.key}/versions?page=${page + 1}` : null
      return vault.mayList
        ? [200, { value: [{ kid: `${vault.key}/${page}` }], nextLink }]
        : [403, {}]
    }
    const version = Number(named ?? versions.length)
    const key = versions[version - 1]
    if (key === undefined || disabled.has(version)) return [403, { error: 'KeyDisabled' }]
    try {
      const bytes = Buffer.from((JSON.parse(body) as { value: string }).value, 'base64url')
      const value = (verb === 'wrapkey' ? encrypt : decrypt)(key, bytes).toString('base64url')
      return [200, { kid: `${vault.key}/${version}`, value }]
    } catch {
      return [400, { error: 'BadParameter' }]
    }
  }
  const server = createServer((request, response) => {
    text(request)
      .then((body) => {
        const [status, json] = answer(new URL(request.url ?? '', vault.key), body)
        response.writeHead(status).end(JSON.stringify(json))
      })
      .catch(() => response.destroy())
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  owner.teardown(() => {
    server.close().closeAllConnections()
  })
  const vault = {
    key: `http://127.0.0.1:${(server.address() as AddressInfo).port}/keys/k`,
    environment: { AZURE_KEYVAULT_ACCESS_TOKEN: 'dummy' },
    mayList: true,
    disabled,
    rotate: () => versions.push(randomBytes(32)),
  }
  return vault
}
