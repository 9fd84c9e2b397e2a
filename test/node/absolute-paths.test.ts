import { resolve } from 'node:path'
import test from 'ava'
import { absolutePlace, withAbsolutePaths } from '../../src/os/absolute-paths.js'

test('every path of a node becomes absolute, and nothing else changes', (t) => {
  const paths = { dataDir: 'd', walDir: 'w', snapshotDir: 's', keysFile: 'k', identity: 'i' }
  const files = { certFile: 'c', keyFile: 'k', caFile: 'a', revokedFile: 'r' }
  const resolved = (table: Record<string, string>): object =>
    Object.fromEntries(Object.entries(table).map(([name, path]) => [name, resolve(path)]))

  const given = { ...paths, nodeId: 'n1', tls: { ...files, nodes: ['n2'] } }

  t.deepEqual<object, object>(withAbsolutePaths(given), {
    ...resolved(paths),
    nodeId: 'n1',
    tls: { ...resolved(files), nodes: ['n2'] },
  })
})

test('a bucket, and a value that its check will refuse, stay as they are', (t) => {
  const given = { dataDir: '', walDir: 7, tls: null }

  t.deepEqual(withAbsolutePaths(given), given)
  t.deepEqual(
    [absolutePlace('s3://bucket/prefix'), absolutePlace('b')],
    ['s3://bucket/prefix', resolve('b')],
  )
})
