import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'
import type { HashAt } from '../../core/tree.js'
import { createSigner, formatReceipt, signCheckpoint } from '../../core/note.js'
import { inclusionProof, leafHash, nodeHash, rootHash } from '../../core/tree.js'

const program = fileURLToPath(new URL('../../../test/process/verify.go', import.meta.url))
/** Where Debian's golang-golang-x-mod-dev puts its sources. */
const packages = '/usr/share/gocode'

/** Most of the time goes into compiling the standard library. */
const unoptimized = '-gcflags=all=-N -l -dwarf=false'

const withGo = existsSync(`${packages}/src/golang.org/x/mod/sumdb`) ? test : test.skip

withGo(
  "Go's sumdb packages accept our receipts, and refuse a changed one (needs golang-golang-x-mod-dev)",
  async (t) => {
    const directory = await mkdtemp(path.join(tmpdir(), 'craton-go-'))
    t.teardown(() => rm(directory, { recursive: true, force: true }))
    const env = {
      ...process.env,
      GO111MODULE: 'off',
      GOPATH: packages,
      GOCACHE: `${directory}/cache`,
    }
    const verify = path.join(directory, 'verify')
    await promisify(execFile)('go', ['build', unoptimized, '-o', verify, program], { env })

    const leaves = Array.from({ length: 1000 }, (_, position) => `{"position":${position}}`)
    const at: HashAt = (level, index) =>
      level === 0
        ? leafHash(leaves[index] ?? '')
        : nodeHash(at(level - 1, index * 2), at(level - 1, index * 2 + 1))
    const signer = createSigner('craton/test/1', Buffer.alloc(32, 9))
    const checkpoint = signCheckpoint({ size: 1000, root: rootHash(1000, at) }, signer)
    const check = async (index: number, leaf: string): Promise<string> => {
      const extra = Buffer.concat([Buffer.alloc(16), Buffer.from(leaf)])
      const file = path.join(directory, 'receipt')
      await writeFile(
        file,
        formatReceipt({ index, proof: inclusionProof(index, 1000, at), extra, checkpoint }),
      )
      return (await promisify(execFile)(verify, [signer.verifier, file])).stdout
    }

    for (const index of [0, 511, 512, 998, 999]) {
      t.is(await check(index, leaves[index] ?? ''), `position ${index} of 1000 holds\n`)
    }
    await t.throwsAsync(check(5, 'another leaf'))
  },
)
