import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { openArchive } from '../../src/snapshot/backup/archive.js'

process.env['AWS_ACCESS_KEY_ID'] = 'dummy'
process.env['AWS_SECRET_ACCESS_KEY'] = 'dummy'
process.env['AWS_REGION'] = 'eu-west-1'
process.env['AWS_EC2_METADATA_DISABLED'] = 'true'

async function bucketServedBy(t: ExecutionContext, listener: RequestListener, prefix = 'prefix') {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.close().closeAllConnections()
  })
  const { port } = server.address() as AddressInfo
  return openArchive(`s3://bucket/${prefix}?endpoint=http://127.0.0.1:${port}`)
}

/** Sends `content`, and cuts the connection in the middle of the first `cuts` responses. */
const cutting =
  (cuts: number): RequestListener =>
  (_request, response) => {
    response.writeHead(200, { 'content-length': 7 })
    if (cuts-- > 0) response.write('con', () => response.destroy())
    else response.end('content')
  }

test('an error does not quote the credentials in an address', async (t) => {
  const server = createServer((_, response) => response.writeHead(403).end()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const endpoint = `http://ann:hunter2@127.0.0.1:${(server.address() as AddressInfo).port}`

  for (const written of [endpoint, encodeURIComponent(endpoint)]) {
    const archive = await openArchive(`s3://ann:hunter2@bucket/prefix?endpoint=${written}`)
    const error = await t.throwsAsync(archive.list(''), { message: /s3:\/\/bucket.*127\.0\.0\.1/ })
    t.notRegex(`${error.message} ${JSON.stringify(error)}`, /hunter2/)
  }
})

test('an upload carries the checksum that Object Lock requires', async (t) => {
  const checksums: unknown[] = []
  const archive = await bucketServedBy(t, (request, response) => {
    checksums.push(request.headers['content-md5'])
    request.resume().on('end', () => response.end())
  })

  await archive.put('a', Buffer.from('content'))

  t.deepEqual(checksums, [createHash('md5').update('content').digest('base64')])
})

test('a listing tells the size of each object', async (t) => {
  const object = '<Contents><Key>prefix/log/a</Key><Size>7</Size></Contents>'
  const archive = await bucketServedBy(t, (_request, response) => {
    response.end(`<ListBucketResult>${object}</ListBucketResult>`)
  })
  const sizes: unknown[] = []

  await archive.list('log/', undefined, (...told) => sizes.push(told))

  t.deepEqual(sizes, [['log/a', 7]])
})

test('a download that breaks off is repeated', async (t) => {
  const archive = await bucketServedBy(t, cutting(2))

  t.is(String(await archive.get('a')), 'content')
})

test('downloads that keep breaking off end with an error about the network', async (t) => {
  const archive = await bucketServedBy(t, cutting(Infinity))

  await t.throwsAsync(archive.get('a'), { code: 'ERR_BACKUP_UNAVAILABLE', message: /network$/ })
})

for (const [status, code, message] of [
  [403, 'AccessDenied', /AWS_ACCESS_KEY_ID/],
  [404, 'NoSuchBucket', /check the bucket/],
  [503, 'SlowDown', /overloaded/],
] as const) {
  test(`the remedy fits the response ${code}`, async (t) => {
    const archive = await bucketServedBy(t, (_request, response) => {
      response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`)
    })

    await t.throwsAsync(archive.get('a'), { code: 'ERR_BACKUP_UNAVAILABLE', message })
  })
}

test('a prefix is used as typed, unless a backup exists only under its percent-encoded form', async (t) => {
  const storedAt = async (existing: string | null): Promise<string> => {
    let stored = ''
    const listener: RequestListener = (request, response) => {
      const { pathname, searchParams } = new URL(request.url ?? '', 'http://bucket')
      if (request.method === 'PUT') stored = decodeURIComponent(pathname)
      const isFound = request.method === 'GET' && searchParams.get('prefix') === existing
      const listing = '<ListBucketResult><Contents><Key>k</Key></Contents></ListBucketResult>'
      request.resume().on('end', () => response.end(isFound ? listing : ''))
    }
    await (await bucketServedBy(t, listener, 'a b/münchen')).put('key', Buffer.of(1))
    return stored
  }

  t.is(await storedAt(null), '/bucket/a b/münchen/key')
  t.is(await storedAt('a%20b/m%C3%BCnchen/'), '/bucket/a%20b/m%C3%BCnchen/key')
})

const listingOf = (t: ExecutionContext, ending: string) =>
  bucketServedBy(t, (_request, response) => {
    response.end(
      `<ListBucketResult><Contents><Key>prefix/a</Key></Contents>${ending}</ListBucketResult>`,
    )
  }).then((archive) => archive.list(''))

const truncated = (is: boolean): string => `<IsTruncated>${is}</IsTruncated>`
const token = (text: string): string => `<NextContinuationToken>${text}</NextContinuationToken>`

test('a listing ends with its last page, even if that has a token', async (t) => {
  for (const ending of [truncated(false) + token(''), truncated(false) + token('x'), token('')])
    t.deepEqual(await listingOf(t, ending), ['a'])
})

test('a truncated listing without a new token is an error', async (t) => {
  for (const ending of ['', token(''), token('same')]) {
    await t.throwsAsync(listingOf(t, truncated(true) + ending), {
      code: 'ERR_BACKUP_UNAVAILABLE',
      message: /truncated a listing.*ListObjectsV2/,
    })
  }
})
