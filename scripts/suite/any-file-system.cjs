// `npm test` loads this into every thread and process of the tests when no temporary directory is on a local disk, as in
// sandboxes with 9p or FUSE. The addon then opens each log as if `unsafeFileSystem` were set; all their data is disposable.

const dlopen = process.dlopen

/** @param {{ exports: { openLog?: Function } }} addon @param {[string, number?]} rest */
process.dlopen = (addon, ...rest) => {
  dlopen(addon, ...rest)
  const { openLog } = addon.exports
  if (openLog === undefined) return
  /** @param {object} options @param {unknown[]} more */
  addon.exports.openLog = (options, ...more) =>
    openLog({ ...options, unsafeFileSystem: true }, ...more)
}
