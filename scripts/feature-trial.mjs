// Copied by feature-matrix.mjs into a project that has installed the package: uses the features that its arguments name.

import assert from 'node:assert/strict'
import { mkdtempSync } from 'node:fs'
import { KeyValueMachine, Node } from 'clustor'
import { Client } from 'clustor/client'
import { createKeyFile } from 'clustor/log'
import { createAuthority, issueCertificate } from 'clustor/security'

const features = process.argv.slice(2)
const folder = mkdtempSync('trial-')
const listen = '127.0.0.1:0'
const options = {
  ...{ cluster: 'shop', nodeId: 'n1', dataDir: `${folder}/data`, listen, clientListen: listen },
  ...{ segmentBytes: 1024 * 1024, unsafeFileSystem: true },
  machines: { 'key-value': () => new KeyValueMachine() },
}
if (features.includes('snapshot-crypto'))
  options.keysFile = createKeyFile(`${folder}/keys.json`).path
if (features.includes('admin-http')) {
  await createAuthority(`${folder}/ca`, { cluster: 'shop', days: 1 })
  const identity = { cluster: 'shop', kind: 'node', name: 'n1', tenant: null }
  await issueCertificate(`${folder}/ca`, `${folder}/n1`, {
    identity,
    hosts: [],
    validMs: 3_600_000,
  })
  Object.assign(options, { identity: `${folder}/n1`, admin: { listen } })
} else {
  await assert.rejects(Node.open({ ...options, dataDir: `${folder}/other`, admin: { listen } }), {
    code: 'ERR_PACKAGE_MISSING',
  })
}

const node = await Node.open(options)
await node.ready()
const client = await Client.connect({
  endpoints: [node.status().clientListen],
  identity: options.identity,
})
await client.keyValue('default').put('a', 'one')
assert.equal(Buffer.from((await client.keyValue('default').get('a')).value).toString(), 'one')
if (features.includes('snapshot-crypto')) {
  assert.deepEqual(await node.cluster.activateKeys(), { epoch: 1 })
  assert.ok((await node.partition('default').snapshot()).index > 0)
}
if (features.includes('admin-http')) {
  const answer = await globalThis.fetch(`http://${node.admin.addresses[0]}/metrics`)
  assert.match(await answer.text(), /^clustor_ready 1$/m)
}
await client.close()
await node.close()
