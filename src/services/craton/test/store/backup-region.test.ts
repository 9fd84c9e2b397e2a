import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import { getText, openStore } from '../../backup/stores.js'

test('a backup takes its region from the URL, or else from the AWS profile', async (t) => {
  const directory = await mkdtemp(path.join(tmpdir(), 'craton-region-'))
  const file = path.join(directory, 'config')
  await writeFile(file, '[profile backup]\nregion = eu-west-3\n')
  delete process.env['AWS_REGION']
  Object.assign(process.env, {
    AWS_CONFIG_FILE: file,
    AWS_SHARED_CREDENTIALS_FILE: `${file}.keys`,
    AWS_PROFILE: 'backup',
    AWS_EC2_METADATA_DISABLED: 'true',
  })
  await writeFile(`${file}.keys`, '[backup]\naws_access_key_id = a\naws_secret_access_key = b\n')
  const server = createServer((request, response) => {
    response.end(request.headers.authorization)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(async () => {
    server.close().closeAllConnections()
    await rm(directory, { recursive: true })
  })
  const url = `s3://bucket/p?endpoint=http://127.0.0.1:${(server.address() as AddressInfo).port}`

  t.regex((await getText(openStore(url), 'a')) ?? '', /\/eu-west-3\/s3\//)
  t.regex((await getText(openStore(`${url}&region=sa-east-1`), 'a')) ?? '', /\/sa-east-1\/s3\//)
})
