import { join } from 'node:path'
import { TestProcess } from '../../src/testing.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { clustor, startCommand, untilOutput, withDirectory } from '../cluster/command.js'
import { mountingTest } from '../support/mounting.js'

mountingTest(
  'a  full disk is told by the node and by status, which does not end with 0',
  async (t) => {
    await withDirectory(async (directory) => {
      const disk = SmallDisk.mount(join(directory, 'disk'))
      if (disk === null) throw new Error('the disk was not mounted')
      const node = new TestProcess(
        startCommand([
          ...['start', '--json', '--cluster=alone', '--node-id=n1', '--listen=127.0.0.1:0'],
          ...['--client-listen=127.0.0.1:0', `--data-dir=${join(directory, 'disk/data')}`],
          ...['--segment-bytes=2MiB', '--unsafe-file-system=true', '--admin-listen=none'],
          // The node would make room by shortening a longer one.
          '--ledger-bytes-max=256KiB',
        ]),
      )
      try {
        const [line] = await node.printed()
        const { clientListen } = JSON.parse(line) as { clientListen: string }
        const endpoints = ['--endpoints', clientListen]
        await clustor(['put', 'before', 'x', ...endpoints])

        disk.fill()
        // The segments that the node has preallocated take the first few.
        const full = await untilOutput(async () => {
          await clustor(['put', 'big', 'x'.repeat(1_000_000), '--timeout', '1s', ...endpoints])
          return clustor(['status', ...endpoints])
        }, /n1: refuses entries until there is space/)

        t.is(full.code, 3)
        await node.printed(/partition default refuses entries until there is space/, 'stderr')
      } finally {
        await node.kill('SIGTERM')
        disk.unmount()
      }
    })
  },
)
