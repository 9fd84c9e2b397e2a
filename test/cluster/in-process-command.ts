import { Writable } from 'node:stream'

import type { Ended } from '../../src/testing.js'

/** Runs a command of `clustor` in this process, which spares the second that loading it takes. It gets no input and no signals. */
export async function runInProcess(
  words: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<Ended> {
  const [{ CommandContext }, { run }] = await Promise.all([
    import('../../src/cli/context.js'),
    import('../../src/cli/run.js'),
  ])
  const [stdout, stderr] = [new Collector(), new Collector()]
  const surroundings = { env, stdout, stderr, on: () => undefined }
  const code = await run(words, CommandContext.of(surroundings as unknown as NodeJS.Process))
  return { code, stdout: stdout.text, stderr: stderr.text }
}

class Collector extends Writable {
  readonly isTTY = false
  readonly #chunks: Buffer[] = []

  get text(): string {
    return Buffer.concat(this.#chunks).toString()
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#chunks.push(Buffer.from(chunk))
    done()
  }
}
