/** It changes SQLite's default file system for the whole process, so it shares that with no other test. */
import { copyFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'

import test from 'ava'

import { loadAddon } from '../../src/native/addon.js'
import type { NativeAddon } from '../../src/native/addon.js'
import type { NativePageStore } from '../../src/native/pages.js'
import { Driver, handleOf } from '../../src/sqlite/driver/extension.js'
import { connect } from '../sqlite/fixtures/driver.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

type Loader = new (
  path: string,
  options: object,
) => { loadExtension(path: string): void; close(): void }

const emptyStore = ({ pages }: NativeAddon, path: string): NativePageStore =>
  pages.open(pages.newHost(1024 * 1024), path, 'probe')

/** @returns a function that begins and ends a `connect` of a second copy of the addon, as another thread can at any moment. */
function loadSecondCopy(directory: string): () => void {
  const file = join(directory, 'copy.node')
  copyFileSync(loadAddon().sqlite.extensionFile(), file)
  const copy = createRequire(import.meta.url)(file) as NativeAddon
  const sample = connect(':memory:')
  const loader = new (sample.constructor as Loader)(':memory:', { allowExtension: true })
  loader.loadExtension(file)
  loader.close()
  sample.close()
  const library = copy.sqlite.takeLibrary()!
  const store = emptyStore(copy, join(directory, 'other.db'))
  return () => {
    copy.sqlite.connect(library, store, () => null)
  }
}

test('a connection gets the page store although another copy of the addon resets the default file system', (t) => {
  const directory = temporaryDirectory(t)
  const path = join(directory, 'state.db')
  const connectElsewhere = loadSecondCopy(directory)
  let attemptCount = 0
  const driver = new Driver((file) => {
    if (file === path && ++attemptCount === 1) connectElsewhere()
    return connect(file)
  })

  const connection = driver.connectPaged(path, emptyStore(loadAddon(), path))

  t.is(attemptCount, 2)
  t.not(handleOf(connection), undefined)
  connection.close()
})
