import { existsSync } from 'node:fs'
import { mkdir, readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import { run } from '../support/commands.js'
import { startDev } from '../support/dev.js'

// The wazero project ships `cat`, compiled by several toolchains, as test data. Only Debian's unstable suite has its package, so apt
// downloads it with lists of its own, and nothing is installed.
const keyring = '/usr/share/keyrings/debian-archive-keyring.gpg'
const cache = path.join(
  process.env.XDG_CACHE_HOME ?? path.join(homedir(), '.cache'),
  'clustor',
  'wazero',
)
const download = `cd "$0"; mkdir -p apt/lists/partial; cd apt
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -1)
echo "deb [signed-by=${keyring}] $mirror sid main" >sources.list
own() { apt-get -o Dir::Etc::sourcelist="$PWD/sources.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$PWD/lists" -o Dir::Cache="$PWD" -o Acquire::Languages=none "$@"; }
own update; own download golang-github-tetratelabs-wazero-dev; dpkg-deb --extract ./*.deb .
mv usr/share/gocode/src/github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1/example/testdata ..; rm -r ../apt`

/** Folders, and what shows in a binary which compiler made it. */
const toolchains = { tinygo: /tinygo/i, 'cargo-wasi': /rustc/, 'zig-cc': /clang/ }

const onDebian = existsSync(keyring) ? test : test.skip

onDebian(
  'binaries that others built with TinyGo, Rust and C compilers run unchanged and replay alike (needs Debian)',
  async (t) => {
    await mkdir(cache, { recursive: true })
    if (!existsSync(path.join(cache, 'testdata'))) await run(['sh', '-ec', download, cache])
    const { caxton, stop } = await startDev('--no-sample')
    t.teardown(stop)

    for (const [name, mark] of Object.entries(toolchains)) {
      const module = path.join(cache, 'testdata', name, 'cat.wasm')
      t.true(mark.test(await readFile(module, 'latin1')), name)
      await caxton('agent', 'deploy', module, '--name', name, '--memory', '32MB')

      t.like(JSON.parse(await caxton('ask', name, 'grüße', '--conversation-id', name)), {
        receiver: name,
        content: 'grüße',
      })
      t.is(await caxton('replay', name), '1 of 1 turns match the recording')
    }
  },
)
