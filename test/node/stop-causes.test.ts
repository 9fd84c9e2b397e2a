import { constants } from 'node:os'
import test from 'ava'

import { ClustorError } from '../../src/base/errors.js'
import { recoveryOf } from '../../src/node/replicas/stop-causes.js'
import { asStopError } from '../../src/replica/stop-errors.js'
import { asFault } from '../../src/sqlite/driver/sql-errors.js'

const errorWith = (fields: object): Error => Object.assign(new Error('failed'), fields)

const recoveryAfter = (cause: Error): string =>
  recoveryOf(new ClustorError('ERR_APPLY_FAULT', 'the machine failed', { cause: asFault(cause) }))

test('a machine that a file has failed is reopened, whoever reports the error', (t) => {
  const causes = {
    engine: new ClustorError('ERR_TOO_MANY_FILES', 'failed'),
    addon: errorWith({ code: 'ERR_IO' }),
    system: errorWith({ code: 'EIO' }),
    quota: errorWith({ code: 'Unknown system error', errno: -constants.errno.EDQUOT }),
    'better-sqlite3': errorWith({ code: 'SQLITE_IOERR_WRITE' }),
    'node:sqlite': errorWith({ code: 'ERR_SQLITE_ERROR', errcode: 778 }),
  }

  for (const [source, cause] of Object.entries(causes)) t.is(recoveryAfter(cause), 'reopen', source)
})

test('a replica returns after a read-only file system, and after a used-up quota as after a full disk', (t) => {
  t.is(recoveryOf(new ClustorError('ERR_READ_ONLY_FILESYSTEM', 'failed')), 'reopen')
  t.is(recoveryOf(new ClustorError('ERR_QUOTA_EXCEEDED', 'failed')), 'wait-for-space')
})

test('a failed system call beside the log is an I/O error, even on a full disk', (t) => {
  for (const code of ['EIO', 'ENOSPC']) {
    const error = asStopError(errorWith({ code, syscall: 'fsync' }))

    t.is(error.code, 'ERR_IO')
    t.is(recoveryOf(error), 'reopen')
  }
  t.is(recoveryOf(asStopError(errorWith({ code: 'ENOENT', syscall: 'open' }))), 'stay')
})

test('a machine stays stopped after any other error', (t) => {
  const cycle = new Error('failed')
  cycle.cause = cycle
  const causes = [
    new TypeError('failed'),
    new ClustorError('ERR_INTERNAL', 'failed'),
    errorWith({ code: 'SQLITE_CONSTRAINT' }),
    errorWith({ code: 'constructor' }),
    cycle,
  ]

  for (const cause of causes) t.is(recoveryAfter(cause), 'stay')
})
