import { readdirSync, readlinkSync, realpathSync } from 'node:fs'
import test from 'ava'
import { DurableLog } from '../../src/log.js'
import { testNeeding } from '../support/needs.js'
import { runFixture } from '../support/run-fixture.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const fixture = (name: string): URL => new URL(`fixtures/${name}.js`, import.meta.url)

test('W28: process.exit in the continuation of an append ends the process cleanly', async (t) => {
  const directory = temporaryDirectory(t)

  const end = await runFixture(fixture('exit-in-callback'), [directory], { expectedCode: 7 })

  t.like(end, { code: 7, signal: null })
  const { log, recovery } = await DurableLog.open({ directory, segmentBytes: 1 << 20 })
  await log.close()
  t.true(recovery.lastIndex >= 500)
})

test('W28: an idle open log lets the process end, a pending append does not', async (t) => {
  const end = await runFixture(fixture('idle-log'), [temporaryDirectory(t)])

  t.like(end, { code: 0, signal: null, stdout: 'durable 1\n' })
})

test('W28: worker threads are terminated at random moments of appends and reads', async (t) => {
  const end = await runFixture(fixture('terminate-workers'), [temporaryDirectory(t), '8'])

  t.like(end, { code: 0, signal: null, stdout: 'done\n' })
})

test('W28: closed logs are collected', async (t) => {
  const end = await runFixture(fixture('drop-everything'), [temporaryDirectory(t)], {
    nodeFlags: ['--expose-gc'],
  })

  t.like(end, { code: 0, signal: null, stdout: 'done\n' })
})

test('W30: no append is lost while the collector runs all the time', async (t) => {
  const end = await runFixture(fixture('garbage-stress'), [temporaryDirectory(t)], {
    nodeFlags: ['--expose-gc', '--gc-interval=500'],
  })

  t.like(end, { code: 0, signal: null, stdout: 'missing 0\n' })
})

const descriptors = '/proc/self/fd'

function openFilesBelow(directory: string): string[] {
  const targets = readdirSync(descriptors).map((name) => {
    try {
      return readlinkSync(`${descriptors}/${name}`)
    } catch {
      return ''
    }
  })
  return targets.filter((target) => target.startsWith(realpathSync(directory)))
}

testNeeding('Linux', process.platform === 'linux', 'a closed log keeps no file open', async (t) => {
  const directory = temporaryDirectory(t)
  const { log } = await DurableLog.open({ directory, segmentBytes: 1 << 20 })
  await log.append(Buffer.from('entry'))
  t.notDeepEqual(openFilesBelow(directory), [])

  await log.close()

  t.deepEqual(openFilesBelow(directory), [])
})

test('close waits for a truncation, which must not change a directory that is unlocked', async (t) => {
  const directory = temporaryDirectory(t)
  const files = (): string[] => readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()
  const { log } = await DurableLog.open({ directory, segmentBytes: 1 << 20 })
  for (let count = 0; count < 16; count++) await log.append(Buffer.alloc(600_000))

  const truncation = log.truncatePrefix({ before: 16 }).catch((error: unknown) => {
    t.like(error, { code: 'ERR_CLOSED' })
  })
  await log.close()
  const whenClosed = files()
  await truncation

  t.deepEqual(files(), whenClosed)
})
