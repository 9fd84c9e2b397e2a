import test from 'ava'
import { unsafeFileSystems } from '../../src/os/disk-tmpdir.js'
import { readProjectFile } from './project.js'

test('TypeScript and the addon agree on which file systems are unsafe', (t) => {
  const rows = [...readProjectFile('native/os/file_system.cc').matchAll(/\{(0x\w+), Kind::(\w+),/g)]
  const typesOf = (kind: string): number[] =>
    rows.filter((row) => row[2] === kind).map((row) => Number(row[1]))

  t.deepEqual(unsafeFileSystems, {
    memory: typesOf('kMemory'),
    network: typesOf('kNetwork'),
    fuse: typesOf('kUserSpace'),
  })
})
