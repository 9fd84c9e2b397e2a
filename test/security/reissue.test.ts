import { chmodSync, chownSync, readdirSync, readFileSync, statSync } from 'node:fs'

import { createAuthority, issueCertificate } from '../../src/security.js'
import { filesIn } from '../../src/security/credentials.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

testNeeding(
  'root',
  process.geteuid?.() === 0,
  "a key that root renews stays readable for the node's group",
  async (t) => {
    const [ca, out] = [temporaryDirectory(t), temporaryDirectory(t)]
    const { keyFile } = filesIn(out)
    const identity = { cluster: 'shop', kind: 'node', name: 'n1', tenant: null } as const
    const issue = () => issueCertificate(ca, out, { identity, hosts: [], validMs: 86_400_000 })
    await createAuthority(ca, { cluster: 'shop', days: 2 })
    await issue()
    t.is(statSync(keyFile).mode, 0o100600)
    const oldKey = readFileSync(keyFile, 'utf8')
    chownSync(keyFile, 0, 1000)
    chmodSync(keyFile, 0o640)

    await issue()

    t.not(readFileSync(keyFile, 'utf8'), oldKey)
    t.like(statSync(keyFile), { uid: 0, gid: 1000, mode: 0o100640 })
    t.deepEqual(readdirSync(out).sort(), ['ca.pem', 'cert.pem', 'key.pem'])
  },
)
