import type { JSX } from 'preact'
import type { ClusterFacts } from '../facts.js'
import type { Page } from '../navigation.js'
import { Operations } from './operations.js'
import { Partition } from './partition.js'
import { Product } from './product.js'

/** Every page but the Overview, which does not wait for their code. */
export function OtherPage({ page, facts }: { page: Page; facts: ClusterFacts }): JSX.Element {
  const { name, subject } = page
  if (name === 'partition') return <Partition name={subject} facts={facts} />
  if (name === 'operations') return <Operations facts={facts} />
  return <Product key={name} name={name} about={subject} facts={facts} />
}
