import { createHash, randomBytes } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import type { Command } from 'commander'
import { CratonError } from '../../core/errors.js'
import { createMasterKeyFile } from '../../keys/master-key.js'
import type { Access, ApiKey } from '../../server/api/api-keys.js'
import { accessLevels } from '../../server/api/api-keys.js'
import type { CommonOptions } from '../run.js'
import { common, connect, print } from '../run.js'

interface ApiKeyOptions {
  readonly file: string
  readonly name: string
  readonly access: string
  readonly tenants?: string
}

/** With 1,000 tenants the key service is called 3,000 times. */
const rewrapMs = 10 * 60_000

/** Commands about keys. `create` and `api` write files of this machine, and ask no server. */
export function addKeyCommands(program: Command): void {
  const keys = program
    .command('keys')
    .description('create master keys and API keys, and change the master key')
  keys
    .command('create')
    .description('create a master key, for encryption.kms_key_id on all nodes')
    .argument('<FILE>')
    .action((file: string) => {
      createMasterKeyFile(file)
      console.log(
        `${file}: copy it to every node, and keep one copy elsewhere; the events cannot be decrypted without it`,
      )
    })
  keys
    .command('api')
    .description(
      'create an API key and add its hash to auth.api_keys_file, which nodes read at startup',
    )
    .requiredOption('--file <FILE>', 'auth.api_keys_file')
    .requiredOption('--name <NAME>', 'name of the owner')
    .option('--access <LEVEL>', 'read, write or admin', 'write')
    .option('--tenants <NUMBERS>', 'only these tenants, such as 1,2')
    .action(createApiKey)
  keys
    .command('rewrap')
    .description('wrap all stored keys with the current master key, after a rotation')
    .action((_options, command: Command) => rewrap(common(command)))
}

async function rewrap(options: CommonOptions): Promise<void> {
  const response = await connect(options).request(
    'POST',
    '/v1/keys/rewrap',
    {},
    { timeoutMs: rewrapMs },
  )
  const answer = JSON.parse(await response.text()) as { readonly tenants: number }
  print(
    options,
    answer,
    () =>
      `Rewrapped the signing key and the keys of ${answer.tenants} tenants. Earlier backups still need the earlier master key.`,
  )
}

function createApiKey({ file, name, access, tenants }: ApiKeyOptions): void {
  if (!accessLevels.includes(access as Access) || access === 'public') {
    throw new CratonError(
      'invalid_request',
      `--access is ${access}; it must be read, write or admin`,
    )
  }
  const secret = `craton_${randomBytes(24).toString('base64url')}`
  const key: ApiKey = {
    name,
    access: access as Access,
    tenants: tenants?.split(',').map(Number) ?? null,
    sha256: createHash('sha256').update(secret).digest('hex'),
  }
  appendFileSync(file, `${JSON.stringify(key)}\n`, { mode: 0o600 })
  console.log(secret)
}
