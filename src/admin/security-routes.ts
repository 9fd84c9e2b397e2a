import { administrationCalls } from '../control-plane/administration.js'
import type { Role } from '../control-plane/control-state.js'
import { readAuditTail } from '../security/audit-log.js'
import { ClustorError } from '../base/errors.js'
import type { AdminRequest } from './http.js'
import { bodyOf, optionsOf, text } from './request-body.js'
import { parameter } from './route.js'
import type { Route } from './route.js'
import type { AdminSubject } from './subject.js'

const auditLinesMax = 1_000

/** Who may do what, who did, and what helps those who look from outside. */
export function securityRoutes(subject: AdminSubject): readonly Route[] {
  const { administration } = subject
  return [
    {
      ...{ method: 'get', path: '/v1/roles', role: administrationCalls.roles },
      summary: 'Roles assigned to names in external certificates.',
      handle: async () => ({ roles: await administration.roles() }),
    },
    {
      ...{ method: 'post', path: '/v1/roles', role: administrationCalls.setRole, call: 'setRole' },
      summary: 'Assigns `role` to the certificate name `name` on all nodes.',
      handle: async (request) => {
        // What is no role is refused where the change is decided.
        const [name, role] = [text(request, 'name'), text(request, 'role') as Role]
        await administration.setRole({ name, role, ...optionsOf(request) })
        return { name, role }
      },
    },
    {
      ...{ method: 'delete', path: '/v1/roles/:name', role: 'admin', call: 'setRole' },
      summary: 'Removes a role assignment.',
      handle: async (request) => {
        const name = parameter(request, 'name') ?? ''
        await administration.setRole({ name, role: 'none', ...optionsOf(request) })
        return { name, role: 'none' }
      },
    },
    {
      ...{ method: 'post', path: '/v1/revocations', role: 'admin', call: 'revokeCertificate' },
      summary:
        'Revokes the certificate `serial` on all nodes; `untilMs` is its expiry in ms since 1970.',
      handle: async (request) => {
        const [serial, untilMs] = [text(request, 'serial'), endOf(request)]
        await administration.revokeCertificate({ serial, untilMs, ...optionsOf(request) })
        return { serial, untilMs }
      },
    },
    ...keyRoutes(subject),
    {
      ...{ method: 'get', path: '/v1/audit', role: 'admin', requestsMax: 4 },
      summary: "This node's audit log, oldest first.",
      handle: async () => ({ records: await newestRecords(subject.auditFile) }),
    },
    {
      ...{ method: 'get', path: '/v1/diagnostics', role: 'admin', requestsMax: 4 },
      summary: 'A diagnostics report, without payloads or keys.',
      handle: () => subject.diagnostics(),
    },
  ]
}

const keyRoutes = ({ administration }: AdminSubject): readonly Route[] => [
  {
    ...{ method: 'get', path: '/v1/keys', role: administrationCalls.keys },
    summary: 'The key epochs that each node holds, and the one that it writes with.',
    handle: async () => ({ nodes: await administration.keys() }),
  },
  {
    ...{ method: 'post', path: '/v1/keys/activate', role: 'admin', call: 'activateKeys' },
    summary: 'Activates the key epoch `epoch`, by default the newest, once all nodes hold it.',
    handle: (request) => {
      const { epoch } = bodyOf(request)
      const asked = epoch === undefined ? {} : { epoch: Number(epoch) }
      return administration.activateKeys({ ...asked, ...optionsOf(request) })
    },
  },
]

function endOf(request: AdminRequest): number {
  const { untilMs } = bodyOf(request)
  if (typeof untilMs === 'number' && untilMs > Date.now()) return untilMs
  const message = 'untilMs must be a time to come, in ms since 1970: when the certificate ends'
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { untilMs } })
}

/** A node through which nobody has changed anything has no log. */
const newestRecords = (file: string): Promise<readonly object[]> =>
  readAuditTail(file, auditLinesMax).catch(() => [])
