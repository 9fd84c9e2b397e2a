import path from 'node:path'
import test from 'ava'
import { certificateFactsOf } from '../../src/node/observe/certificate-facts.js'
import {
  createAuthority,
  issueCertificate,
  readCertificate,
  rotateAuthority,
} from '../../src/security.js'
import { Credentials, filesIn } from '../../src/security/credentials.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const dayMs = 86_400_000

test('a certificate expires with its CA, until it is reissued by a new one', async (t) => {
  const [ca, out] = [temporaryDirectory(t), temporaryDirectory(t)]
  const identity = { cluster: 'shop', kind: 'node', name: 'n1', tenant: null } as const
  const issue = (): ReturnType<typeof issueCertificate> =>
    issueCertificate(ca, out, { identity, hosts: [], validMs: 90 * dayMs })
  const authority = await createAuthority(ca, { cluster: 'shop', days: 2 })
  await issue()
  const credentials = await Credentials.open(filesIn(out), 'shop')
  t.teardown(() => credentials.close())

  t.is(credentials.expiresAtMs, Date.parse(authority.validUntil))
  t.like(certificateFactsOf(credentials, 'n1'), { isAuthority: true, directory: out })
  const summary = await readCertificate(
    path.join(out, 'cert.pem'),
    Date.now(),
    path.join(out, 'ca.pem'),
  )
  t.like(summary, { status: 'CRITICAL', validUntil: authority.validUntil })

  await rotateAuthority(ca, 3_650)
  const { validUntil } = await issue()
  credentials.refresh()

  t.is(credentials.expiresAtMs, Date.parse(validUntil))
})
