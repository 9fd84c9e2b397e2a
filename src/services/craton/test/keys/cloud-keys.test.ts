import {
  constants,
  generateKeyPairSync,
  privateDecrypt,
  publicEncrypt,
  randomBytes,
} from 'node:crypto'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import { TestProcess } from 'clustor/testing'
import { decrypt, encrypt } from '../../keys/cipher.js'
import { AzureMasterKey } from '../../keys/azure-key.js'
import { GoogleMasterKey } from '../../keys/cloud-keys.js'
import { MasterKeys } from '../../keys/master-keys.js'
import { startVault } from './vault.js'

type Answer = (request: IncomingMessage, body: Record<string, string>) => object | null

/** A service that answers in JSON to who shows its token; the token is at `/token`, for machines of that cloud only. */
async function startCloud(
  t: ExecutionContext,
  [header, value]: readonly [string, string],
  answer: Answer,
): Promise<string> {
  const handle = async (request: IncomingMessage): Promise<object | null> => {
    if (request.url === '/token') {
      return request.headers[header] === value ? { access_token: 'the-token' } : null
    }
    if (request.headers.authorization !== 'Bearer the-token') return null
    return answer(request, (await json(request)) as Record<string, string>)
  }
  const server = createServer((request, response) => {
    handle(request)
      .then((answered) => {
        response.writeHead(answered === null ? 403 : 200, { 'content-type': 'application/json' })
        response.end(JSON.stringify(answered ?? { error: 'no permission on this key' }))
      })
      .catch(() => response.destroy())
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.close()
    server.closeAllConnections()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('a key of Google Cloud KMS wraps and unwraps, with the token of the machine', async (t) => {
  const inCloud = randomBytes(32)
  const name = 'projects/p/locations/l/keyRings/r/cryptoKeys/k'
  const cloud = await startCloud(t, ['metadata-flavor', 'Google'], ({ url }, body) => {
    const { plaintext = '', ciphertext = '' } = body
    if (url === `/v1/${name}:encrypt`) {
      const wrapped = encrypt(inCloud, Buffer.from(plaintext, 'base64'))
      return { name, ciphertext: wrapped.toString('base64') }
    }
    if (url !== `/v1/${name}:decrypt`) return null
    return { plaintext: decrypt(inCloud, Buffer.from(ciphertext, 'base64')).toString('base64') }
  })
  const addresses = {
    CRATON_GCP_KMS_URL: `${cloud}/v1`,
    CRATON_GCP_TOKEN_URL: `${cloud}/token`,
  }
  const master = new GoogleMasterKey(name, addresses)
  const key = randomBytes(32)

  const wrapped = await master.wrap(key)

  t.not(wrapped, key.toString('base64url'))
  t.deepEqual(await master.unwrap(wrapped), key)
  await t.throwsAsync(new GoogleMasterKey('projects/p/other', addresses).wrap(key), {
    code: 'unavailable',
    message: /answered 403.*no permission on this key/,
  })
})

test('a key of Azure Key Vault wraps and unwraps by RSA-OAEP-256', async (t) => {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const padding = { padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: 'sha256' }
  const cloud = await startCloud(t, ['metadata', 'true'], ({ url }, { alg, value = '' }) => {
    if (alg !== 'RSA-OAEP-256') return null
    const bytes = Buffer.from(value, 'base64url')
    if (url === '/keys/master/1/wrapkey?api-version=7.4') {
      return { value: publicEncrypt({ key: publicKey, ...padding }, bytes).toString('base64url') }
    }
    if (url !== '/keys/master/1/unwrapkey?api-version=7.4') return null
    return { value: privateDecrypt({ key: privateKey, ...padding }, bytes).toString('base64url') }
  })
  const addresses = { CRATON_AZURE_TOKEN_URL: `${cloud}/token` }
  const master = new AzureMasterKey(`${cloud}/keys/master/1`, addresses, () => true)
  const key = randomBytes(32)

  t.deepEqual(await master.unwrap(await master.wrap(key)), key)
})

test('a failure that may pass is retried, and a refusal is not', async (t) => {
  const statuses = [503, 429, 200, 403, 401]
  const server = createServer((_request, response) => {
    response.writeHead(statuses.shift() ?? 200).end('{"plaintext":"a2V5"}')
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.close().closeAllConnections()
  })
  const service = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const master = new GoogleMasterKey('k', {
    CRATON_GCP_KMS_URL: service,
    GOOGLE_OAUTH_ACCESS_TOKEN: 'dummy',
  })

  t.is(String(await master.unwrap('')), 'key')
  await t.throwsAsync(master.unwrap(''), { code: 'unavailable', message: /403/ })
  await t.throwsAsync(master.unwrap(''), { message: /GOOGLE_OAUTH_ACCESS_TOKEN is expired/ })
})

for (const storesVersion of [true, false]) {
  test(`keys wrapped ${storesVersion ? 'with' : 'without'} their version survive Azure rotations, whichever version is configured`, async (t) => {
    const vault = await startVault(t)
    const open = (suffix: string) =>
      new AzureMasterKey(vault.key + suffix, vault.environment, () => storesVersion)
    const keys = [randomBytes(32), randomBytes(32), randomBytes(32)]
    const wrapped = []
    for (const key of keys) {
      wrapped.push(await open('').wrap(key))
      vault.rotate()
    }
    vault.mayList = !storesVersion

    for (const suffix of ['', '/1', '/4/'])
      t.deepEqual(await Promise.all(wrapped.map((each) => open(suffix).unwrap(each))), keys)
  })
}

test('without the permission to list versions, the error names the setting that helps', async (t) => {
  const vault = await startVault(t)
  const open = (suffix: string) =>
    new AzureMasterKey(vault.key + suffix, vault.environment, () => false)
  const key = randomBytes(32)
  const wrapped = await open('').wrap(key)
  vault.rotate()
  vault.mayList = false
  const master = new MasterKeys(open(''), null)

  await t.throwsAsync(master.unwrap(wrapped), { message: /previous_kms_key_id/ })
  t.regex(master.problem(() => [wrapped]) ?? '', /rotated/)
  t.deepEqual(await new MasterKeys(open(''), open('/1')).unwrap(wrapped), key)
  vault.mayList = true
  await master.unwrap(wrapped)
  t.is(
    master.problem(() => [wrapped]),
    null,
  )
})

test("the vendors' libraries get the token of the machine, and reuse it", async (t) => {
  const asked: string[] = []
  const server = createServer(({ url = '', headers }, response) => {
    const isToken = url.includes('token')
    if (isToken) asked.push(url.replace(/\?.*/, ''))
    const token = {
      access_token: 'the-token',
      expires_in: 3600,
      expires_on: Math.round(Date.now() / 1000) + 3600,
    }
    response.writeHead(200, { 'metadata-flavor': 'Google', 'content-type': 'application/json' })
    response.end(JSON.stringify(isToken ? token : { seen: headers.authorization }))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.close().closeAllConnections()
  })
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const program = `
    const { authorizedCall, google, azure } = await import('${new URL('../../keys/cloud-tokens.js', import.meta.url).href}')
    for (const call of [google, azure('https://v.vault.azure.net/keys/k')].map((vendor) => authorizedCall(vendor, {})))
      for (const _ of [1, 2]) console.log(await call('http://${host}/key', ({ seen }) => seen))`
  // Nothing is inherited, and both libraries are pointed to this server.
  const env = {
    GCE_METADATA_HOST: host,
    AZURE_TOKEN_CREDENTIALS: 'ManagedIdentityCredential',
    IDENTITY_ENDPOINT: `http://${host}/azure/token`,
    IDENTITY_HEADER: 'dummy',
  }

  const { stdout, stderr } = await TestProcess.run(
    [process.execPath, '--input-type=module', '-e', program],
    { env },
  )

  t.is(stdout, 'Bearer the-token\n'.repeat(4), stderr)
  t.deepEqual(asked, [
    '/computeMetadata/v1/instance/service-accounts/default/token',
    '/azure/token',
  ])
})
