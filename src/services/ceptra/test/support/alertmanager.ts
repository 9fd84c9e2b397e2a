import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import { TestProcess } from 'clustor/testing'
import { eventually, freePort } from './run.js'

export interface Alert {
  readonly labels: Readonly<Record<string, string>>
  readonly annotations: Readonly<Record<string, string>>
  readonly generatorURL: string
}

export const hasAlertmanager = existsSync('/usr/bin/prometheus-alertmanager')

/** Runs a real Alertmanager until the test ends. `alerts` lists those that are active. */
export async function startAlertmanager(
  t: ExecutionContext,
  config = 'route: {receiver: nobody}\nreceivers: [{name: nobody}]\n',
): Promise<{ url: string; alerts: () => Promise<Alert[]> }> {
  const folder = await mkdtemp(path.join(tmpdir(), 'ceptra-alertmanager-'))
  const url = `http://127.0.0.1:${await freePort()}`
  await writeFile(`${folder}/config.yml`, config)
  const alertmanager = TestProcess.start([
    'prometheus-alertmanager',
    `--config.file=${folder}/config.yml`,
    `--storage.path=${folder}/data`,
    `--web.listen-address=${url.slice(7)}`,
    '--cluster.listen-address=',
  ])
  t.teardown(async () => {
    await alertmanager.kill()
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  })
  const alerts = async (): Promise<Alert[]> =>
    (await (await fetch(`${url}/api/v2/alerts`)).json()) as Alert[]
  await eventually(alerts)
  return { url, alerts }
}
