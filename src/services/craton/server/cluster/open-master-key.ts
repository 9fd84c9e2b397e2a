import { existsSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { Founding } from '../../core/command.js'
import { CratonError } from '../../core/errors.js'
import { AzureMasterKey } from '../../keys/azure-key.js'
import { AwsMasterKey, GoogleMasterKey } from '../../keys/cloud-keys.js'
import { MasterKeys } from '../../keys/master-keys.js'
import type { MasterKey } from '../../keys/master-key.js'
import { LocalMasterKey, noMasterKey } from '../../keys/master-key.js'
import type { Config } from '../config/config.js'
import { keyVersionsGate } from './gates.js'
import type { Members } from './members.js'
import type { Peers } from './peers.js'
import { renameDurably, writeDurably } from '../../store/durable.js'
import { ConfigError } from '../config/config-keys.js'

interface KeyParts {
  readonly members: Members
  readonly peers: Peers
  readonly usesGate: (gate: string) => boolean
}

const askMs = 2000
const attemptsMax = 40

/** The file of the master key when nothing else is configured. */
export const ownKeyFile = ({ storage }: Config): string =>
  path.join(storage.data_dir, 'meta', 'master.key')

/** Opens the master key. A node that wants to found the log makes a candidate, which becomes the key if that founding is the one that
 *  counts. A node that joins and has no file asks the others for theirs, which they give to callers that may do anything.
 *  @param founding what the log was founded with; null while it is not.
 *  @throws unavailable naming the file to copy. */
export async function openMasterKey(
  config: Config,
  parts: KeyParts,
  founding: Founding | null,
): Promise<MasterKeys> {
  const { enabled, previous_kms_key_id: previous } = config.encryption
  return new MasterKeys(
    await openCurrent(config, parts, founding),
    enabled && previous !== '' ? configuredKey(config, previous, parts) : null,
  )
}

async function openCurrent(
  config: Config,
  parts: KeyParts,
  founding: Founding | null,
): Promise<MasterKey> {
  const { members, peers } = parts
  const { enabled, kms_key_id: keyId } = config.encryption
  if (founding?.signingKey.startsWith('plain:') === enabled) {
    throw new ConfigError([
      `this log was founded with encryption.enabled = ${!enabled}, which cannot be changed`,
    ])
  }
  if (!enabled) return noMasterKey
  if (keyId !== '') return configuredKey(config, keyId, parts)
  const file = ownKeyFile(config)
  const candidate = `${file}.candidate`
  if (founding === null) return LocalMasterKey.openOrCreate(existsSync(file) ? file : candidate)
  if (existsSync(candidate)) await settle(candidate, file, founding)
  if (!existsSync(file)) {
    writeDurably(file, await askForKey(members, peers, file))
  }
  return new LocalMasterKey(file)
}

function configuredKey({ encryption }: Config, keyId: string, { usesGate }: KeyParts): MasterKey {
  switch (encryption.kms_provider) {
    case 'local':
      return new LocalMasterKey(keyId)
    case 'aws-kms':
      return new AwsMasterKey(keyId)
    case 'gcp-kms':
      return new GoogleMasterKey(keyId, process.env)
    case 'azure-keyvault':
      return new AzureMasterKey(keyId, process.env, () => usesGate(keyVersionsGate))
  }
}

/** Takes a candidate for the key, or removes it when another node founded the log. */
async function settle(candidate: string, file: string, { signingKey }: Founding): Promise<void> {
  try {
    await new LocalMasterKey(candidate).unwrap(signingKey)
  } catch {
    rmSync(candidate)
    return
  }
  renameDurably(candidate, file)
}

async function askForKey(members: Members, peers: Peers, file: string): Promise<string> {
  let problem = 'there is no other node'
  for (let attempt = 1; attempt <= attemptsMax; attempt += 1) {
    for (const member of members.others) {
      try {
        const call = { method: 'GET', timeoutMs: askMs }
        const answer = await peers.call(member, '/v1/master-key', call)
        if (answer.status === 200) return await answer.text()
        problem = `node ${member.id} answered ${answer.status}`
      } catch (error) {
        problem = `node ${member.id}: ${(error as Error).message}`
      }
    }
    if (members.others.length === 0) break
    await setTimeout(askMs / 4)
  }
  const message = `the events of this log are encrypted, and ${file} is missing: copy it from a node that has been running, or set encryption.kms_key_id (${problem})`
  throw new CratonError('unavailable', message)
}

/** The text of the master key's file, for a node that joins. @throws not_found when it is kept elsewhere. */
export function readMasterKeyFile(config: Config): string {
  const { enabled, kms_key_id: keyId } = config.encryption
  const file = ownKeyFile(config)
  if (enabled && keyId === '' && existsSync(file)) return readFileSync(file, 'utf8')
  throw new CratonError('not_found', 'the master key is not a file of this node')
}
