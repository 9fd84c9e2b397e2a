import { TestProcess } from '../../src/testing.js'
import { packageRoot } from '../house/project.js'
import { findProgram } from '../support/find-program.js'
import { testNeeding } from '../support/needs.js'

testNeeding(
  'actionlint',
  findProgram('actionlint') !== null,
  'the workflows are valid',
  async (t) => {
    t.like(await TestProcess.run(['actionlint'], { cwd: packageRoot }), { code: 0, stdout: '' })
  },
)
