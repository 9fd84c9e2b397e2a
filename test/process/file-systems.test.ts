/** File systems on which a log is refused by default. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'

import { fileSystemKindOf } from '../../src/os/disk-tmpdir.js'
import { freePortRange, TestCluster } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import type { Ended } from '../cluster/command.js'
import { machines } from '../cluster/loopback-cluster.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { putCommand } from '../cluster/loopback-cluster.js'

const isLinux = process.platform === 'linux'

/** Runs the tour with a preloaded library, by which every directory seems to be on one type of file system. */
async function tourOn(t: ExecutionContext, type: number, ...flags: string[]): Promise<Ended> {
  const directory = temporaryDirectory(t)
  const library = join(directory, 'statfs.so')
  const input = `#include <sys/syscall.h>
    #include <unistd.h>
    int statfs(const char* path, long* fields) {
      const int result = syscall(SYS_statfs, path, fields);
      fields[0] = ${type};
      return result;
    }
    int statfs64(const char* path, long* fields) { return statfs(path, fields); }`
  execFileSync('gcc', ['-shared', '-fPIC', '-o', library, '-xc', '-'], { input })
  const environment = { LD_PRELOAD: library, TMPDIR: directory }
  const port = `--port=${await freePortRange(30)}`
  return clustor(['dev', '--once', port, ...flags], { environment, cwd: directory })
}

testNeeding('Linux', isLinux, 'the tour runs where every directory is on 9p', async (t) => {
  const { code, stderr } = await tourOn(t, 0x01021997)

  t.is(code, 0, stderr)
  t.regex(stderr, /on a network file system/)
})

for (const flag of ['--data=kept', '--keep']) {
  testNeeding('Linux', isLinux, `dev ${flag} is refused on FUSE, with a remedy`, async (t) => {
    const { code, stderr } = await tourOn(t, 0x65735546, flag)

    t.not(code, 0)
    t.regex(stderr, /is on fuse/)
    t.regex(stderr, /give --data a directory on a local disk/)
  })
}

testNeeding(
  'a tmpfs at /dev/shm',
  existsSync('/dev/shm') && fileSystemKindOf('/dev/shm') === 'memory',
  'a node with unsafeFileSystem rolls back on a tmpfs',
  async (t) => {
    const parentDirectory = mkdtempSync('/dev/shm/clustor-test-')
    t.teardown(() => rmSync(parentDirectory, { recursive: true }))
    const backupTo = temporaryDirectory(t)
    const options = { names: ['n1'], parentDirectory, backupTo, machines }
    await using cluster = await TestCluster.start(options)
    const node = cluster.node(await cluster.leaderOf())
    const partition = node.partition('default')!
    const { index } = await partition.propose(putCommand('key', 'good'))
    await partition.propose(putCommand('key', 'bad'))
    await partition.snapshots.backUp()

    const done = await node.cluster.rollBackPartition({ partition: 'default', index })

    t.like(done, { node: 'n1', index })
  },
)
