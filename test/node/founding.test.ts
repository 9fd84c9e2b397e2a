import test from 'ava'

import { asReplica } from '../../src/base/ids.js'
import { nextFoundingStep } from '../../src/node/members/founding.js'
import type { FoundingView, Whereabouts } from '../../src/node/members/founding.js'
import type { KnownMember } from '../../src/control-plane/known-member.js'
import type { Belonging } from '../../src/node/members/node-file.js'

const member = (id: number, directory = `d${id}`): KnownMember => ({
  replica: asReplica(id),
  node: `n${id}`,
  directory,
  listen: `host${id}:1`,
  clientListen: `host${id}:2`,
  zone: '',
})

const table = [member(1, ''), member(2, ''), member(3, '')]
const empty = (id: number, founders = ['n1', 'n2', 'n3']): Whereabouts => ({
  node: `n${id}`,
  directory: `d${id}`,
  belonging: null,
  founders,
  hasControl: false,
  gates: ['a', 'b'],
})
const belonging = (self: number, founders: readonly number[]): Belonging => ({
  replica: asReplica(self),
  founders: founders.map(asReplica),
  members: founders.map((id) => member(id)),
  version: 0,
  partitions: [],
  gates: ['a'],
})
const settled = (id: number, founders: readonly number[]): Whereabouts => ({
  ...empty(id),
  belonging: belonging(id, founders),
})

/** What n1 does, with a directory d1, after these answers. */
const stepAfter = (
  n2: Whereabouts | null,
  n3: Whereabouts | null,
  more: Partial<FoundingView> = {},
) =>
  nextFoundingStep({
    self: 'n1',
    directory: 'd1',
    hasControl: false,
    gates: ['a', 'c'],
    mayFound: true,
    founders: table,
    answers: new Map([
      ['n2', n2],
      ['n3', n3],
    ]),
    ...more,
  })

test('when all have answered and all are empty a cluster begins', (t) => {
  t.deepEqual(stepAfter(empty(2), empty(3)), { kind: 'found', belonging: belonging(1, [1, 2, 3]) })
})

test('while one does not answer nothing begins: it may have data', (t) => {
  const step = stepAfter(empty(2), null)

  t.is(step.kind, 'wait')
  t.regex(step.kind === 'wait' ? step.why : '', /n3 did not/)
})

test('a cluster that exists is joined, however many are empty', (t) => {
  t.deepEqual(stepAfter(settled(2, [2]), null), { kind: 'join', belonging: belonging(2, [2]) })
  t.is(stepAfter(settled(2, [2]), empty(3)).kind, 'join')
})

test('a founder that comes to know last takes over what the others founded with it', (t) => {
  const step = stepAfter(settled(2, [1, 2, 3]), empty(3))

  t.deepEqual(step, { kind: 'adopt', belonging: belonging(1, [1, 2, 3]) })
})

test('a founder that lost its directory is no founder any more', (t) => {
  t.is(stepAfter(settled(2, [1, 2, 3]), null, { directory: 'another' }).kind, 'join')
})

test('members whose tables differ found nothing', (t) => {
  const step = stepAfter(empty(2, ['n1', 'n2']), empty(3))

  t.regex(step.kind === 'wait' ? step.why : '', /n1, n2, n3 here and n1, n2 at n2/)
})

test('two clusters of one name are not guessed between', (t) => {
  const step = stepAfter(settled(2, [2]), settled(3, [3]))

  t.regex(step.kind === 'wait' ? step.why : '', /two clusters/)
})

test('an address that another node answers is named', (t) => {
  t.regex(JSON.stringify(stepAfter({ ...empty(2), node: 'n7' }, empty(3))), /address of n2 .* n7/)
})

test('a node that is to join founds nothing', (t) => {
  const step = stepAfter(empty(2), empty(3), { mayFound: false })

  t.regex(step.kind === 'wait' ? step.why : '', /no cluster responds/)
})

test('a node with a control plane and one without do not mix', (t) => {
  const step = stepAfter({ ...settled(2, [2]), hasControl: true }, empty(3))

  t.regex(step.kind === 'wait' ? step.why : '', /n2 was opened with `machines`/)
})
