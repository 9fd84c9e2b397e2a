import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { SmallDisk } from '../cluster/small-disk.js'
import { clustor, startCommand, withDirectory } from '../cluster/command.js'
import { mountingTest } from '../support/mounting.js'

mountingTest(
  'a  full disk is told by the node and by status, which does not end with 0',
  async (t) => {
    await withDirectory(async (directory) => {
      const disk = SmallDisk.mount(join(directory, 'disk'))
      if (disk === null) throw new Error('the disk was not mounted')
      const child = startCommand([
        ...['start', '--json', '--cluster=alone', '--node-id=n1', '--listen=127.0.0.1:0'],
        ...['--client-listen=127.0.0.1:0', `--data-dir=${join(directory, 'disk/data')}`],
        ...['--segment-bytes=2MiB', '--unsafe-file-system=true', '--admin-listen=none'],
      ])
      try {
        const lines = createInterface({ input: child.stdout ?? process.stdin })
        const notes = createInterface({ input: child.stderr ?? process.stdin })
        const [line] = (await once(lines, 'line')) as [string]
        const { clientListen } = JSON.parse(line) as { clientListen: string }
        const endpoints = ['--endpoints', clientListen]
        await clustor(['put', 'before', 'x', ...endpoints])

        disk.fill()
        const said = once(notes, 'line')
        const input = Buffer.alloc(1_000_000)
        for (let at = 0; at < 8; at++) {
          const words = ['put', `big${at}`, '-', '--timeout', '1s', ...endpoints]
          if ((await clustor(words, { input })).code !== 0) break
        }
        const full = await clustor(['status', ...endpoints])

        t.is(full.code, 3)
        t.regex(full.stdout, /n1: refuses entries until there is space/)
        t.regex(String((await said)[0]), /partition default refuses entries until there is space/)
      } finally {
        const exited = once(child, 'exit')
        child.kill('SIGTERM')
        await exited
        disk.unmount()
      }
    })
  },
)
