import type { Command } from 'commander'
import { addBenchCluster } from './cluster/command.js'
import { addBenchFsync } from './fsync/command.js'
import type { CommandContext } from '../src/cli/context.js'
import { addBenchAppend } from './append/command.js'
import { addBenchDisk } from './disk/command.js'
import { addBenchOverload } from './overload/command.js'
import { addBenchPartitions } from './partitions/command.js'
import { addBenchRead } from './read/command.js'
import { addBenchSnapshot } from './snapshot/command.js'
import { addBenchSql } from './sql/command.js'

/** `clustor bench`: measures on this machine. */
export function addBench(program: Command, context: CommandContext): void {
  const bench = program.command('bench').description('run benchmarks on this machine')
  addBenchFsync(bench, context)
  addBenchAppend(bench, context)
  addBenchRead(bench, context)
  addBenchCluster(bench, context)
  addBenchSql(bench, context)
  addBenchSnapshot(bench, context)
  addBenchDisk(bench, context)
  addBenchOverload(bench, context)
  addBenchPartitions(bench, context)
}
