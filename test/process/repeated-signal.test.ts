import { spawnSync } from 'node:child_process'
import test from 'ava'

const signals = new URL('../../src/toolkit/signals.js', import.meta.url).href

/** Runs a program that sends itself SIGINT twice in a row, and a third time a second later. */
function interruptThreeTimes(onRepeat: string) {
  const program = `
    import { writeSync } from 'node:fs'
    import { onceSignal } from ${JSON.stringify(signals)}
    const interrupt = () => process.kill(process.pid, 'SIGINT')
    const stop = () => {
      writeSync(1, 'stopping\\n')
      interrupt()
      setTimeout(() => {
        writeSync(1, 'still running\\n')
        interrupt()
      }, 1000)
    }
    onceSignal('SIGINT', stop, ${onRepeat})
    setTimeout(() => writeSync(1, 'never ended\\n'), 30_000)
    interrupt()`
  const words = ['--input-type=module', '--eval', program]
  const { stdout, status, signal } = spawnSync(process.execPath, words, { encoding: 'utf8' })
  return { stdout, status, signal }
}

test('a signal that is repeated at once is ignored, and a later one ends the process', (t) => {
  t.deepEqual(interruptThreeTimes('undefined'), {
    stdout: 'stopping\nstill running\n',
    status: null,
    signal: 'SIGINT',
  })
})

test('only the later signal reaches onRepeat', (t) => {
  t.deepEqual(interruptThreeTimes('() => process.exit(7)'), {
    stdout: 'stopping\nstill running\n',
    status: 7,
    signal: null,
  })
})
