// Creates a CA and a node's certificate: node certificates.mjs
import { createAuthority, issueCertificate, readCertificate } from 'clustor/security'

await createAuthority('ca', { cluster: 'shop', days: 3650 })
await issueCertificate('ca', 'n1-identity', {
  identity: { cluster: 'shop', kind: 'node', name: 'n1', tenant: null },
  hosts: ['n1.example.com'],
  validMs: 90 * 86_400_000,
})

// Node.open takes this directory as `identity`.
const { names, status } = await readCertificate('n1-identity/cert.pem', Date.now())
console.log(status, names.join(' ')) // OK URI:spiffe://shop/node/n1 DNS:n1.example.com
