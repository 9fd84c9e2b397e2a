import path from 'node:path'
import { createAuthority, issueCertificate } from 'clustor/security'
import type { IdentityKind } from 'clustor/security'
import { run } from './run.js'

const dayMs = 86_400_000

/** An authority for a cluster, and a function that issues certificates into folders beside it. */
export async function createIdentities(
  folder: string,
  cluster = 'shop',
): Promise<(kind: IdentityKind, name: string, hosts?: readonly string[]) => Promise<string>> {
  const authority = path.join(folder, 'ca')
  await createAuthority(authority, { cluster, days: 30 })
  return async (kind, name, hosts = ['127.0.0.1', 'localhost']) => {
    const directory = path.join(folder, `${kind}-${name}`)
    const identity = { cluster, kind, name, tenant: null }
    await issueCertificate(authority, directory, { identity, hosts, validMs: 10 * dayMs })
    return directory
  }
}

/** A certificate for `spiffe://mesh/ceptra/NAME` that OpenSSL makes. @returns its folder. */
export async function issueForeign(folder: string, name: string): Promise<string> {
  const request = 'openssl req -x509 -newkey ed25519 -nodes -days 10'
  const { code, stderr } = await run(
    `test -f ca.pem || ${request} -subj /CN=mesh -keyout ca.key -out ca.pem
    mkdir pki-${name} && cd pki-${name} && cp ../ca.pem .
    ${request} -subj /CN=${name} -CA ca.pem -CAkey ../ca.key -keyout key.pem -out cert.pem \\
      -addext basicConstraints=CA:FALSE -addext subjectAltName=URI:spiffe://mesh/ceptra/${name},IP:127.0.0.1`,
    { cwd: folder },
  )
  if (code !== 0) throw new Error(stderr)
  return path.join(folder, `pki-${name}`)
}
