import { onceSignal, reloadCertificatesOnHangUp } from 'clustor/service'
import { Command, Option } from 'commander'
import { variables } from '../boot/environment.js'
import { SystemLog } from '../telemetry/system-log.js'

const variableHelp = Object.entries(variables)
  .map(([name, { default: value, help }]) => `  ${name.padEnd(35)}${help} (${value})`)
  .join('\n')

/** `start`: one node in the foreground, as its environment says. */
export function startCommand(): Command {
  return new Command('start')
    .description('run a node, configured by environment variables')
    .addOption(
      new Option(
        '--role <role>',
        'standalone runs a single-node cluster with its own control plane',
      )
        .choices(['auto', 'standalone'])
        .default('auto'),
    )
    .option('--end-with-stdin', 'exit when standard input closes')
    .addHelpText('after', `\nVariables:\n${variableHelp}`)
    .action(async ({ role, endWithStdin }: { role: string; endWithStdin?: true }) => {
      const systemLog = new SystemLog((line) => process.stderr.write(`${line}\n`))
      reloadCertificatesOnHangUp((message) => systemLog.tell('identity', message))
      // Only this command needs the engine, which takes a while to load.
      const { optionsOf } = await import('../boot/boot.js')
      const options = await optionsOf(process.env, { standalone: role === 'standalone' })
      const { runCeptra } = await import('../boot/run.js')
      const ends = [signalled(['SIGINT', 'SIGTERM']), ...(endWithStdin ? [inputEnded()] : [])]
      const stopped = Promise.race(ends).then(() => 'drain' as const)
      await runCeptra(options, stopped).finally(() => process.stdin.destroy())
    })
}

/** Resolves at the first signal to end; the same signal half a second later ends the process at once. */
export const signalled = (signals = ['SIGINT', 'SIGTERM', 'SIGHUP']): Promise<void> =>
  new Promise((resolve) => {
    for (const signal of signals) onceSignal(signal, resolve)
  })

/** Resolves when the parent process is gone. */
export const inputEnded = (): Promise<unknown> =>
  new Promise((resolve) => process.stdin.resume().once('end', resolve).once('error', resolve))
