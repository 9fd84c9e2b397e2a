/** A real S3-compatible server for tests: SeaweedFS, which checks signatures. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3'

import { findProgram } from './find-program.js'
import { freeAddresses } from '../../src/testing/loopback.js'

/** Why tests that need the server are skipped; null when it is installed. */
export const s3ServerMissing =
  findProgram('weed') === null ? 'SeaweedFS (weed) is not installed' : null

export interface S3Server {
  /** `http://127.0.0.1:PORT`; buckets are addressed by path. */
  readonly endpoint: string
  /** Exists, and is empty. */
  readonly bucket: string
  /** What the AWS SDK needs in its environment to be let in. */
  readonly environment: Readonly<Record<string, string>>
  /** SIGSTOP makes it hang, SIGCONT ends that. */
  signal(signal: NodeJS.Signals): void
  stop(): Promise<void>
}

const bucket = 'backups'
const region = 'us-east-1'
const credentials = { accessKeyId: 'tests', secretAccessKey: 'secret-of-the-tests' }
const environment = {
  AWS_ACCESS_KEY_ID: credentials.accessKeyId,
  AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
  AWS_REGION: region,
  AWS_EC2_METADATA_DISABLED: 'true',
}
const startMsMax = 90_000

/** Takes a few seconds: start one for all tests of a file. */
export async function startS3Server(): Promise<S3Server> {
  const directory = await mkdtemp(join(tmpdir(), 'clustor-s3-'))
  const addresses = await freeAddresses(portFlags.length)
  await writeFile(join(directory, 's3.json'), JSON.stringify({ identities: [identity] }))
  const ports = portFlags.map((flag, at) => `${flag}=${addresses[at]?.split(':')[1] ?? ''}`)
  const child = spawn('weed', [...words, ...ports], { cwd: directory, stdio: 'ignore' })
  const ended = once(child, 'exit')
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL')
    await ended
    await rm(directory, { recursive: true, force: true })
  }
  const endpoint = `http://${addresses[0] ?? ''}`
  try {
    await createBucket(endpoint, () => child.exitCode === null)
  } catch (cause) {
    await stop()
    throw new Error(`weed ${[...words, ...ports].join(' ')} did not come up`, { cause })
  }
  return { endpoint, bucket, environment, stop, signal: (signal) => child.kill(signal) }
}

const identity = {
  name: 'tests',
  credentials: [{ accessKey: credentials.accessKeyId, secretKey: credentials.secretAccessKey }],
  actions: ['Admin', 'Read', 'Write', 'List'],
}

const portFlags = ['s3', 'master', 'volume', 'filer'].flatMap((part) => [
  `-${part}.port`,
  `-${part}.port.grpc`,
])

const words = [
  ...['-logtostderr', 'server', '-dir=.', '-ip=127.0.0.1', '-ip.bind=127.0.0.1'],
  ...['-master.peers=none', '-master.telemetry=false', '-master.volumeSizeLimitMB=256'],
  ...['-volume.max=32', '-filer.localSocket=filer.sock'],
  ...['-s3', '-s3.config=s3.json', '-s3.port.iceberg=0', '-s3.localSocket=s3.sock'],
]

async function createBucket(endpoint: string, isRunning: () => boolean): Promise<void> {
  const client = new S3Client({ endpoint, region, credentials, forcePathStyle: true })
  const endMs = performance.now() + startMsMax
  for (;;) {
    try {
      await client.send(new CreateBucketCommand({ Bucket: bucket }))
      client.destroy()
      return
    } catch (error) {
      if (!isRunning() || performance.now() > endMs) throw error
      await pause(250)
    }
  }
}
