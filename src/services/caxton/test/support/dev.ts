import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { TestProcess } from 'clustor/testing'
import { diskTmpdir } from 'clustor/service'
import { electionTimeoutMs, inPackage, run } from './commands.js'

const command = inPackage('bin/caxton.js')

/** What `caxton dev` has started. */
export interface Dev {
  readonly folder: string
  readonly nodes: readonly { readonly name: string; readonly pid: number; readonly api: string }[]
  readonly caxton: (...words: string[]) => Promise<string>
  /** @returns the path of the file. */
  readonly write: (name: string, text: string) => Promise<string>
  readonly stop: () => Promise<void>
}

export async function startDev(...flags: string[]): Promise<Dev> {
  const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-test-'))
  const words = ['dev', '--api-port=0', `--election-timeout=${electionTimeoutMs}ms`, ...flags]
  const dev = TestProcess.start([process.execPath, command, ...words])
  process.once('exit', () => dev.child.kill())
  await dev.printed(/Ctrl-C/)
  const nodes = [...dev.stdout.matchAll(/^(\S+) +pid (\d+) +(\S+)/gm)].map(
    ([, name = '', pid, api = '']) => ({ name, pid: Number(pid), api }),
  )
  return {
    folder,
    nodes,
    caxton: (...words) =>
      run([process.execPath, command, ...words], {
        CAXTON_SERVER: nodes.map(({ api }) => api).join(','),
      }),
    write: (name, text) =>
      writeFile(path.join(folder, name), text).then(() => path.join(folder, name)),
    stop: async () => {
      await dev.kill('SIGINT')
      await rm(folder, { recursive: true, force: true })
    },
  }
}
