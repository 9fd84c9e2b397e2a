import test from 'ava'

import { asReplica } from '../../src/base/ids.js'
import { SeededRandom } from '../../src/base/random.js'
import { systemTimers } from '../../src/os/timers.js'
import { piecesOf } from '../../src/replica/snapshots/installation.js'
import { fetchManifest } from '../../src/replica/snapshots/manifest-pieces.js'
import type { StoredSnapshot } from '../../src/snapshot/stored-snapshot.js'
import { TcpPeerTransport } from '../../src/transport/peer/peer-transport.js'
import { openPull } from '../../src/transport/peer/pull.js'
import { pieceBytesMax } from '../../src/transport/peer/pull-frames.js'
import { decodeFrames } from '../../src/wal/native-replica-log.js'

// That of a state of 24 GiB fills one frame.
for (const bytes of [pieceBytesMax - 1, pieceBytesMax, 2 * pieceBytesMax + 1]) {
  test(`a manifest of ${bytes} bytes reaches a peer`, async (t) => {
    const empty = { chunks: [], logical_markers: [''] }
    const padding = ''.padEnd(bytes - JSON.stringify(empty).length, '0123456')
    const snapshot = {
      manifest: { ...empty, logical_markers: [padding] },
    } as unknown as StoredSnapshot
    const replica = asReplica(1)
    const transport = await TcpPeerTransport.listen({
      cluster: 'shop',
      node: 'n1',
      replica,
      listen: '127.0.0.1:0',
      peers: [],
      decodeFrames: (frames) => decodeFrames(frames).range,
      random: new SeededRandom(1),
      onPull: () =>
        Promise.resolve(piecesOf(snapshot, { ended: () => undefined, damaged: () => t.fail() })),
    })
    t.teardown(() => transport.close())
    const source = await openPull(
      transport.address,
      {},
      { cluster: 'shop', timers: systemTimers, timeoutMs: 60_000 },
    )
    t.teardown(() => source.close())

    const manifest = await fetchManifest(source, replica)

    t.true(manifest.logical_markers[0] === padding)
  })
}
