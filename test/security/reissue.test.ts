import { execFileSync, spawnSync } from 'node:child_process'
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

const withoutChown = ['--bounding-set=-chown', '--inh-caps=-chown']

testNeeding(
  'root and setpriv',
  process.geteuid?.() === 0 && spawnSync('setpriv', [...withoutChown, 'true']).status === 0,
  'root renews a key whose owner it may not keep, as in a container',
  async (t) => {
    const [ca, out] = [temporaryDirectory(t), temporaryDirectory(t)]
    const { keyFile } = filesIn(out)
    const identity = { cluster: 'shop', kind: 'node', name: 'n1', tenant: null } as const
    const request = { identity, hosts: [], validMs: 86_400_000 }
    await createAuthority(ca, { cluster: 'shop', days: 2 })
    await issueCertificate(ca, out, request)
    const oldKey = readFileSync(keyFile, 'utf8')
    chownSync(keyFile, 0, 1000)
    const program = `
      const [module, ...values] = JSON.parse(process.argv[1])
      await (await import(module)).issueCertificate(...values)`
    const values = JSON.stringify([import.meta.resolve('../../src/security.js'), ca, out, request])

    const node = [process.execPath, '--input-type=module', '--eval', program, values]
    execFileSync('setpriv', [...withoutChown, ...node])

    t.not(readFileSync(keyFile, 'utf8'), oldKey)
    t.like(statSync(keyFile), { uid: 0, gid: 0, mode: 0o100600 })
    t.deepEqual(readdirSync(out).sort(), ['ca.pem', 'cert.pem', 'key.pem'])
  },
)
