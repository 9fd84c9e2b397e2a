import { ClustorError } from '../../base/errors.js'
import type { Credentials } from '../../security/credentials.js'
import { reissueAdvice } from '../../telemetry/certificate-reasons.js'
import type { TaskGroup } from '../common/task-group.js'
import { certificateFactsOf } from './certificate-facts.js'

/** As often as the files are read again. */
const checkMs = 10_000

/** Reports a certificate that does not fit this node: at once, and again whenever the cause changes. */
export function watchCertificate(
  credentials: Credentials,
  node: string,
  members: { readonly isAlone: boolean },
  tasks: TaskGroup,
  onProblem: (error: ClustorError) => void,
): void {
  let reported: string | undefined
  const look = (): void => {
    const facts = certificateFactsOf(credentials, node, members)
    const { misfit, certFile } = facts
    const isNew = misfit !== undefined && misfit.text !== reported
    reported = misfit?.text
    if (!isNew) return
    const message = `the certificate of ${node} ${misfit.text}, so its connections are rejected. ${reissueAdvice(facts, node)}`
    const fields = { check: misfit.check, certFile }
    onProblem(new ClustorError('ERR_CERTIFICATE', message, { fields }))
  }
  look()
  tasks.every('check its certificate', checkMs, look)
}
