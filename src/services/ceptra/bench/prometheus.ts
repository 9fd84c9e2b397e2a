import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import { freePortRange } from 'clustor/testing'
import { diskTmpdir } from 'clustor/service'

/** Debian's Prometheus with samples of our own. */
export interface Prometheus {
  /** `host:port` */
  readonly server: string
  readonly pid: number
  close(): Promise<void>
}

/** @param samples in the format of OpenMetrics, with times. */
export async function startPrometheus(samples: string): Promise<Prometheus> {
  const folder = await mkdtemp(path.join(diskTmpdir(), 'ceptra-prometheus-'))
  await writeFile(`${folder}/samples.txt`, samples)
  await writeFile(`${folder}/prometheus.yml`, 'scrape_configs: []\n')
  const blocks = ['tsdb', 'create-blocks-from', 'openmetrics']
  await promisify(execFile)('promtool', [...blocks, `${folder}/samples.txt`, `${folder}/data`])
  const server = `127.0.0.1:${await freePortRange(1)}`
  const child = spawn(
    'prometheus',
    [
      `--config.file=${folder}/prometheus.yml`,
      `--storage.tsdb.path=${folder}/data`,
      '--storage.tsdb.retention.time=100y',
      `--web.listen-address=${server}`,
    ],
    { stdio: 'ignore' },
  )
  const close = async (): Promise<void> => {
    const ended = once(child, 'exit')
    child.kill('SIGKILL')
    await ended
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  }
  const isReady = (): Promise<boolean> =>
    fetch(`http://${server}/-/ready`).then(
      ({ ok }) => ok,
      () => false,
    )
  while (!(await isReady())) await setTimeout(50)
  return { server, pid: child.pid ?? 0, close }
}
