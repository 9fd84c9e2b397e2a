/** The version of the package, as package.json has it. */
export const version = '0.8.0'
