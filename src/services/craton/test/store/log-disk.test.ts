import { constants, tmpdir } from 'node:os'
import test from 'ava'
import { LogDisk } from '../../store/log-disk.js'

test('a write over the quota counts as a full disk, and can be repeated', (t) => {
  // Node.js has no name for EDQUOT.
  const errno = -constants.errno.EDQUOT
  const code = `Unknown system error ${errno}`
  const disk = new LogDisk(tmpdir(), 0)

  disk.write(() => {
    throw Object.assign(new Error(`${code}, write`), { code, errno, syscall: 'write' })
  })
  t.is(disk.refusal?.code, 'disk_full')

  disk.write(() => undefined)
  t.true(disk.isWritable)
})
