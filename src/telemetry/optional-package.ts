import { createRequire } from 'node:module'
import { join } from 'node:path'
import { ClustorError, isError } from '../base/errors.js'
import { isBundled, missingPackageAdvice, packageRoot } from '../native/package-files.js'

/** Loads a package that not every installation has.
 *  @param load `() => import('name')`: written out, so that tools see the package.
 *  @throws ERR_PACKAGE_MISSING with field package, naming the command that installs it. */
export async function loadOptional<Module>(
  name: string,
  purpose: string,
  load: () => Promise<Module>,
): Promise<Module> {
  try {
    return (installedCopy(name) as Module | null) ?? (await load())
  } catch (error) {
    if (isBundled && packageRoot === null) {
      const message = `${purpose} cannot load ${name}: ${missingPackageAdvice}`
      throw new ClustorError('ERR_PACKAGE_MISSING', message, {
        cause: error,
        fields: { package: 'clustor' },
      })
    }
    if (!isMissing(error, name)) throw error
    const message = `${purpose} needs the package ${name}, which is not installed: npm install ${name}`
    throw new ClustorError('ERR_PACKAGE_MISSING', message, {
      cause: error,
      fields: { package: name },
    })
  }
}

/** A CommonJS package that was inlined into an ES module bundle cannot `require` the modules of Node.js, so a bundle prefers the
 *  installed copy. */
function installedCopy(name: string): unknown {
  if (!isBundled || packageRoot === null) return null
  try {
    return createRequire(join(packageRoot, 'package.json'))(name)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND') return null
    throw error
  }
}

const isMissing = (error: unknown, name: string): boolean =>
  isError(error) &&
  'code' in error &&
  error.code === 'ERR_MODULE_NOT_FOUND' &&
  error.message.includes(`'${name}'`)
