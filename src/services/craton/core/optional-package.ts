import { CratonError } from './errors.js'

/** Loads a package that only some settings need. @throws unavailable naming the setting and the command that installs it. */
export async function loadOptional<Module>(
  load: () => Promise<Module>,
  { setting, packages }: { readonly setting: string; readonly packages: string },
): Promise<Module> {
  try {
    return await load()
  } catch (error) {
    const message = `${setting} needs a package that cannot be loaded: npm install ${packages}`
    throw new CratonError('unavailable', message, {}, { cause: error })
  }
}
