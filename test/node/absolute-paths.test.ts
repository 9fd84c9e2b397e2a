import { join, resolve } from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { ClustorError } from '../../src/base/errors.js'
import { absolutePlace, lastingPath, withLastingPaths } from '../../src/os/absolute-paths.js'
import { ordinaryPath, PathPins, readablePaths } from '../../src/os/pinned-paths.js'

/** A value with each pinned path under its ordinary name. */
const shown = (value: unknown): unknown => JSON.parse(readablePaths(JSON.stringify(value)))

function pinsOf(t: ExecutionContext): PathPins {
  const pins = new PathPins()
  t.teardown(() => pins.release())
  return pins
}

test('every path of a node becomes absolute, and nothing else changes', (t) => {
  const paths = { dataDir: 'd', walDir: 'w', snapshotDir: 's', keysFile: 'k', identity: 'i' }
  const files = { certFile: 'c', keyFile: 'k', caFile: 'a', revokedFile: 'r' }
  const resolved = (table: Record<string, string>): object =>
    Object.fromEntries(Object.entries(table).map(([name, path]) => [name, resolve(path)]))

  const given = { ...paths, nodeId: 'n1', tls: { ...files, nodes: ['n2'] } }

  t.deepEqual(shown(withLastingPaths(given, pinsOf(t))), {
    ...resolved(paths),
    nodeId: 'n1',
    tls: { ...resolved(files), nodes: ['n2'] },
  })
})

test('a bucket, and a value that its check will refuse, stay as they are', (t) => {
  const given = { dataDir: '', walDir: 7, tls: null }
  const placeOf = (place: string) => absolutePlace(place, (path) => lastingPath(path, pinsOf(t)))

  t.deepEqual(withLastingPaths(given, pinsOf(t)), given)
  t.deepEqual(shown([placeOf('s3://bucket/prefix'), placeOf('b')]), [
    's3://bucket/prefix',
    resolve('b'),
  ])
})

test('a path with `..` keeps its meaning when names are joined to it', (t) => {
  for (const given of ['.', '..', '../d', 'test/../../d', 'missing/../d']) {
    const { dataDir } = withLastingPaths({ dataDir: given }, pinsOf(t))

    t.is(resolve(readablePaths(join(dataDir, 'p'))), resolve(given, 'p'))
  }
})

test('an error shows the ordinary name of a path, in its message and its fields', (t) => {
  const { dataDir } = withLastingPaths({ dataDir: 'd' }, pinsOf(t))

  const error = new ClustorError('ERR_IO', `${dataDir} and '${dataDir}'`, {
    fields: { path: dataDir, offset: 7 },
  })

  t.is(error.message, `${resolve('d')} and '${resolve('d')}'`)
  t.deepEqual(error.fields, { path: resolve('d'), offset: 7 })
})

test('a program gets a path as it has configured it', (t) => {
  for (const given of ['.', 'd', './d/', '../d', '/var/d']) {
    const { dataDir } = withLastingPaths({ dataDir: given }, pinsOf(t))

    t.is(ordinaryPath(join(dataDir, 'p')), join(given, 'p'))
  }
})
