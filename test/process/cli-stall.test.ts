import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import test from 'ava'
import { until } from '../../src/testing.js'
import { clustor, startCommand, untilOutput, withDirectory } from '../cluster/command.js'

test('W15: clustor status says that the disk of a node hangs, and answers while it does', async (t) => {
  await withDirectory(async (directory) => {
    const hold = join(directory, 'hold')
    const child = startCommand(
      [
        ...['start', '--json', '--cluster=alone', '--node-id=n1', '--listen=127.0.0.1:0'],
        ...['--client-listen=127.0.0.1:0', `--data-dir=${join(directory, 'data')}`],
        ...['--segment-bytes=1MiB', '--sync-stall-ms=100ms'],
      ],
      { environment: { CLUSTOR_TEST_HOLD_SYNCS: hold } },
    )
    t.teardown(() => child.kill('SIGKILL'))
    const lines = createInterface({ input: child.stdout ?? process.stdin })
    const [line] = (await once(lines, 'line')) as [string]
    const { clientListen } = JSON.parse(line) as { clientListen: string }
    const endpoints = ['--endpoints', clientListen]
    await clustor(['put', 'before', 'x', ...endpoints])

    await writeFile(hold, '')
    const put = clustor(['put', 'held', 'x', '--timeout=2min', ...endpoints])
    const status = (): ReturnType<typeof clustor> => clustor(['status', ...endpoints])
    const hanging = await untilOutput(status, /n1: waits for the disk: no answer for \d/)
    await rm(hold)
    const ended = await put
    const after = await until(async () => {
      const { code, stdout } = await status()
      return code === 0 && stdout
    })
    const exited = once(child, 'exit')
    child.kill('SIGTERM')
    await exited

    t.is(hanging.code, 3)
    t.is(ended.code, 0)
    t.notRegex(after, /waits for the disk/)
  })
})
