interface S3Server {
  readonly endpoint: string
  readonly bucket: string
  readonly environment: Readonly<Record<string, string>>
  stop(): Promise<void>
}

const engine = new URL('../test/support/s3-server.js', import.meta.resolve('clustor'))

/** SeaweedFS, as the tests of the engine start it. `s3ServerMissing` is null where it is installed. */
export const { s3ServerMissing, startS3Server } = (await import(engine.href)) as {
  readonly s3ServerMissing: string | null
  readonly startS3Server: () => Promise<S3Server>
}
