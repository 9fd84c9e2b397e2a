import test from 'ava'
import type { ExecutionContext } from 'ava'
import { administrationCalls } from '../../src/control-plane/administration.js'
import { AuditLog, auditFileIn, readAuditLog } from '../../src/security/audit-log.js'
import { breakGlassScopes } from '../../src/security/break-glass.js'
import type { BreakGlassScope } from '../../src/security/break-glass.js'
import { CallGuard } from '../../src/security/call-guard.js'
import type { GuardedCall } from '../../src/security/call-guard.js'
import type { Caller, CallerRole } from '../../src/security/identity.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const maria = (role: CallerRole): Caller => ({ name: 'spiffe://shop/operator/maria', role })

const emergency = (scope: BreakGlassScope, serial = 'A1'): Caller => ({
  name: `spiffe://shop/breakglass/${scope}/maria`,
  role: 'observer',
  breakGlass: { cluster: 'shop', scope, actor: 'maria', ticket: 'https://tickets/7', serial },
})

const call = (name: string, needed: CallerRole): GuardedCall => ({
  call: name,
  needed,
  arguments: {},
})

/** Guards of one node, one after the other, and what they wrote. */
function guards(t: ExecutionContext) {
  const file = auditFileIn(temporaryDirectory(t))
  return {
    start: () =>
      new CallGuard(
        () => AuditLog.open(file, 'n1'),
        (error) => t.fail(error.message),
      ),
    written: async () =>
      (await readAuditLog(file)).map(({ call: name, decision }) => `${name} ${decision}`),
  }
}

test('who changes something is written down, allowed or refused, and who reads is not', async (t) => {
  const { start, written } = guards(t)
  const guard = start()

  await guard.pass(maria('operator'), call('nodes', 'observer'))
  await guard.pass(maria('operator'), call('drainNode', 'operator'))
  await t.throwsAsync(guard.pass(maria('operator'), call('removeNode', 'admin')), {
    code: 'ERR_FORBIDDEN',
  })
  await t.throwsAsync(guard.pass(maria('operator'), call('removeNode', 'admin')))
  await guard.close()

  t.deepEqual(await written(), ['drainNode allowed', 'removeNode refused'])
})

test('a break-glass certificate permits one call of its scope, also across a restart', async (t) => {
  const { start, written } = guards(t)
  const caller = emergency('SurvivabilityOverride')
  const first = start()

  await t.throwsAsync(first.pass(caller, call('createPartition', 'admin')), {
    message: /permits .*removeNode.*, not createPartition/,
  })
  await first.pass(caller, call('removeNode', 'admin'))
  await t.throwsAsync(first.pass(caller, call('removeNode', 'admin')), { message: /was used/ })
  await first.close()
  const second = start()
  await t.throwsAsync(second.pass(caller, call('drainNode', 'operator')), { message: /was used/ })
  await second.pass(emergency('SnapshotOverride', 'B2'), call('snapshot', 'operator'))
  await second.close()

  t.deepEqual(
    (await written()).filter((line) => line.endsWith('allowed')),
    ['removeNode allowed', 'snapshot allowed'],
  )
})

test('who asks again for want of an answer is let through, and written down each time', async (t) => {
  const { start, written } = guards(t)
  const guard = start()
  const caller = emergency('SurvivabilityOverride')
  const drain = (node: string): GuardedCall => ({
    ...call('drainNode', 'operator'),
    arguments: { node, idempotencyKey: 'k1' },
  })

  await guard.pass(caller, drain('n3'))
  await guard.pass(caller, drain('n3'))
  await t.throwsAsync(guard.pass(caller, drain('n2')), { message: /was used/ })
  await guard.close()

  t.deepEqual(await written(), ['drainNode allowed', 'drainNode allowed', 'drainNode refused'])
})

test('each scope names calls that there are', (t) => {
  const known = [
    ...Object.keys(administrationCalls),
    ...['snapshot', 'compact', 'backup', 'pauseSnapshots', 'repair'],
  ]

  const unknown = Object.values(breakGlassScopes)
    .flat()
    .filter((name) => !known.includes(name))

  t.deepEqual(unknown, [])
})

test('a call whose arguments the audit log could not hold is refused', async (t) => {
  const guard = guards(t).start()
  t.teardown(() => guard.close())
  const nested: unknown = JSON.parse('['.repeat(20_000) + ']'.repeat(20_000))

  for (const padding of [nested, 'x'.repeat(5_000)]) {
    const padded = { ...call('drainNode', 'operator'), arguments: { node: 'n1', padding } }
    await t.throwsAsync(guard.pass(maria('operator'), padded), { code: 'ERR_TOO_LARGE' })
  }
})

test('a risky override needs a break-glass certificate of its scope, whatever the role', async (t) => {
  const guard = guards(t).start()
  t.teardown(() => guard.close())
  const set = (name: string, value: string): GuardedCall => ({
    ...call('setOverride', 'operator'),
    arguments: { name, value },
  })
  const certified = { ...maria('admin'), validUntilMs: Date.now() + 60_000 }

  await guard.pass(maria('operator'), set('durability', 'strict'))
  await guard.pass(maria('admin'), set('durability', 'group'))
  for (const caller of [certified, maria('operator'), emergency('ThrottleOverride')]) {
    await t.throwsAsync(guard.pass(caller, set('durability', 'group')), {
      message: /--break-glass DurabilityOverride/,
    })
  }
  await t.throwsAsync(guard.pass(certified, set('admissionMs', '0ms')), { code: 'ERR_FORBIDDEN' })
  const glass = emergency('DurabilityOverride')
  await t.throwsAsync(guard.pass(glass, set('logLevel', 'error')), { code: 'ERR_FORBIDDEN' })
  await t.throwsAsync(guard.pass(glass, set('durability', 'grup')), {
    code: 'ERR_INVALID_ARGUMENT',
  })
  await t.notThrowsAsync(guard.pass(glass, set('durability', 'group')))
})
