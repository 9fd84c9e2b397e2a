import { copyFileSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'

import { TestCluster } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { toldAs } from '../support/told.js'
import { newDirectory, notes, texts } from './fixtures/notes.js'

ava.serial(
  "an export or another partition's file that is copied over state.db is named, and its removal helps",
  async (t) => {
    await using cluster = await TestCluster.start({ names: ['n1'], machines: { notes } })
    const fileOf = (partition: string): string =>
      path.join(cluster.dataDir('n1'), partition, 'machine/state.db')
    const exported = path.join(newDirectory(t), 'export.db')
    await (await cluster.node('n1').replicate('other', notes)).commands.add('of another')
    const { commands } = await cluster.node('n1').replicate('default', notes)
    await runInProcess(
      ['sql', 'export', 'default', exported, '--endpoints', cluster.endpoint('n1')],
      {},
    )
    await commands.add('own')

    for (const source of [exported, fileOf('other')]) {
      await cluster.stop('n1')
      copyFileSync(source, fileOf('default'))
      const bytes = readFileSync(source)
      const node = await cluster.open('n1')

      const { sentence, help } = await toldAs('starting', /foreign/, node)

      t.regex(sentence, /default.machine.state\.db is a foreign file/)
      t.regex(help, /move that file away.*clustor sql import/)
      t.true(readFileSync(fileOf('default')).equals(bytes))
    }
    await cluster.stop('n1')
    rmSync(fileOf('default'))
    const { queries } = await (await cluster.open('n1')).replicate('default', notes)
    t.deepEqual(await queries.column(texts), ['own'])
  },
)
