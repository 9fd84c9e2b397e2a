import { containerBlocks } from '../docs/blocks.js'
import { asRoot, type } from '../docs/typing.js'
import { findProgram } from '../support/find-program.js'
import { testNeeding } from '../support/needs.js'

const page = 'docs/guide/deploy.md'
const programs = ['podman', 'mmdebstrap', 'jq', 'etcd', 'kube-apiserver', 'kubectl']
/** The first run makes the base images and compiles the addon. */
const timeoutMs = 30 * 60_000

testNeeding(
  [asRoot.needs, ...programs].join(', '),
  asRoot.isPossible && programs.every((name) => findProgram(name) !== null),
  `what ${page} says to type for containers works, and the pods form a cluster`,
  async (t) => {
    t.timeout(timeoutMs + 60_000)

    const { code, stdout, report } = await type(t, {
      script: 'containers',
      blocks: containerBlocks(page),
      isolation: asRoot,
      timeoutMs,
    })

    for (const [line] of stdout.matchAll(/^stand-in: .*/gm)) t.log(line)
    t.is(code, 0, report)
  },
)
