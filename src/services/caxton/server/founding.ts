import { mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import type { Credentials } from 'clustor/security'
import { openCredentials } from '../config/credentials.js'
import { CaxtonError } from '../base/errors.js'
import { HttpCaller } from '../network/http-call.js'
import { IdleListener } from '../network/idle-listener.js'
import { advertisedApi, advertisedCluster } from '../config/members.js'
import type { Members } from '../config/members.js'
import type { MemberSetting, Settings } from '../config/settings.js'

const fileName = 'members.json'
const pollMs = 1_000
const timeoutMs = 5_000

/** Finds out with whom a node is to be, once in its life: what it found is on its disk from then on.
 *  @param bootstrap whether it may found a cluster. */
export async function findMembers(settings: Settings, bootstrap: boolean): Promise<Members> {
  assertTrust(settings)
  const directory = path.resolve(settings['node.data_dir'])
  const file = path.join(directory, fileName)
  const saved = await readFile(file, 'utf8').catch(() => null)
  if (saved !== null) return JSON.parse(saved) as Members
  const members = await search(settings, bootstrap)
  await mkdir(directory, { recursive: true })
  await writeFile(file, JSON.stringify(members, null, 2), { flush: true })
  return members
}

/** Whoever reaches a node from another machine must show who they are.
 *  @throws before a node listens for nothing. */
function assertTrust(settings: Settings): void {
  const names = ['coordination.cluster.bind_addr', 'api.listen', 'metrics.listen'] as const
  const open = names.find((name) => !/^(127\.|localhost|\[::1\])/.test(settings[name]))
  if (open === undefined || settings['security.cluster.mtls.enabled']) return
  throw new CaxtonError(
    'ERR_NO_TRUST',
    500,
    `${open} is ${settings[open]}, which other machines reach, and the node has no certificates`,
    {
      help: 'caxton security init-ca --output DIR, then set security.cluster.mtls.enabled and ca_cert; or listen on 127.0.0.1 only',
    },
  )
}

async function search(settings: Settings, bootstrap: boolean): Promise<Members> {
  const configured = settings['coordination.cluster.members']
  if (Object.keys(configured).length > 0) return configured
  const credentials = await openCredentials(settings)
  if (settings['coordination.cluster.seeds'].length > 0) return join(settings, credentials)
  return bootstrap ? gather(settings, credentials) : waitForInvitation(settings, credentials)
}

/** This node, as others are to know it. */
export const ownMember = (settings: Settings): MemberSetting => ({
  cluster: advertisedCluster(settings),
  api: advertisedApi(settings, settings['api.listen']).replace(/^https?:\/\//, ''),
})

/** The seed of a new cluster: waits until as many nodes as expected have come. */
async function gather(settings: Settings, credentials: Credentials | null): Promise<Members> {
  const expected = settings['coordination.cluster.bootstrap_expect']
  const found = new Map([[settings['node.id'], ownMember(settings)]])
  if (expected <= 1) return Object.fromEntries(found)
  console.log(
    `waiting for ${expected - 1} more nodes: caxton server start --join ${advertisedCluster(settings)}`,
  )
  return new Promise((resolve, reject) => {
    const state = `waits for ${expected} nodes before it founds a cluster`
    const told = new Set<string>()
    const routes = {
      'POST /v1/peer/join': (body: Readonly<Record<string, unknown>>) => {
        const { id, member } = body as { id: string; member: MemberSetting }
        assertNewName(found, id, member)
        found.set(id, member)
        if (found.size < expected) return { members: null }
        told.add(id)
        const members = Object.fromEntries(found)
        // Everybody must have heard who belongs to it before this node stops listening.
        if (told.size === expected - 1) {
          setTimeout(() => {
            listening.then((listener) => listener.close()).then(() => resolve(members), reject)
          }, 100)
        }
        return { members }
      },
    }
    const listening = IdleListener.open(settings['api.listen'], { credentials, state, routes })
    listening.catch(reject)
  })
}

function assertNewName(
  found: ReadonlyMap<string, MemberSetting>,
  id: string,
  member: MemberSetting,
): void {
  const known = found.get(id)
  if (known === undefined || known.api === member.api) return
  throw new CaxtonError('ERR_NAME_TAKEN', 409, `there is a node ${id} at ${known.api} already`, {
    help: 'give this one another name with --node-id',
  })
}

/** Asks the seeds until one of them says who belongs to the cluster. */
async function join(settings: Settings, credentials: Credentials | null): Promise<Members> {
  const id = settings['node.id']
  const caller = new HttpCaller(credentials)
  const scheme = credentials === null ? 'http' : 'https'
  const [key = ''] = settings['security.api.keys']
  const ask = async (seed: string): Promise<Members | null> => {
    const url = `${scheme}://${apiOf(seed, settings)}/v1/peer/join`
    const headers = { authorization: `Bearer ${key}` }
    return askSeed(caller, url, { id, member: ownMember(settings) }, headers)
  }
  try {
    for (let tries = 0; ; tries += 1) {
      for (const seed of settings['coordination.cluster.seeds']) {
        const members = await ask(seed)
        if (members !== null) return { ...members, [id]: ownMember(settings) }
        if (tries === 0) console.log(`waiting for ${seed}`)
      }
      await new Promise((resolve) => setTimeout(resolve, pollMs))
    }
  } finally {
    caller.close()
  }
}

/** Seeds are named by their cluster address; their API has the same port as ours. */
function apiOf(seed: string, settings: Settings): string {
  const host = seed.replace(/:\d+$/, '')
  const port = /:(\d+)$/.exec(settings['api.listen'])?.[1] ?? '8080'
  return `${host}:${port}`
}

/** @returns null while the seed cannot say yet. @throws when it refuses this node. */
async function askSeed(
  caller: HttpCaller,
  url: string,
  body: unknown,
  headers: Record<string, string>,
): Promise<Members | null> {
  const answer = await caller.post(url, body, { headers, timeoutMs }).catch(reportTls)
  if (answer === null || answer.status === 503) return null
  const { members = null, error } = answer.body as { members?: Members | null; error?: string }
  if (answer.status < 300) return members
  throw new CaxtonError('ERR_NOT_ADMITTED', answer.status, error ?? 'the seed refused')
}

/** A seed that does not answer yet is no news; one whose certificate does not fit will never fit. */
function reportTls(error: unknown): null {
  const { code = '', message } = error as NodeJS.ErrnoException
  if (/CERT|SSL|EPROTO|SELF_SIGNED/.test(code)) console.error(`the seed's certificate: ${message}`)
  return null
}

/** An empty node without any hint: `caxton cluster add-node` tells it where to go. */
async function waitForInvitation(
  settings: Settings,
  credentials: Credentials | null,
): Promise<Members> {
  const id = settings['node.id']
  console.log(
    `${id} waits for an invitation: caxton cluster add-node ${advertisedCluster(settings)}`,
  )
  return new Promise((resolve, reject) => {
    const state = 'waits for an invitation'
    const routes = {
      'POST /v1/peer/invite': ({ members }: Readonly<Record<string, unknown>>) => {
        setTimeout(() => {
          const all = { ...(members as Members), [id]: ownMember(settings) }
          listening.then((listener) => listener.close()).then(() => resolve(all), reject)
        }, 100)
        return { node: id }
      },
    }
    const listening = IdleListener.open(settings['coordination.cluster.bind_addr'], {
      credentials,
      state,
      routes,
    })
    listening.catch(reject)
  })
}
