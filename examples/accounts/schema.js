// The first four tables are better-auth's.
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core'

const time = () => integer({ mode: 'timestamp_ms' })
const common = () => ({
  id: text().primaryKey(),
  createdAt: time().notNull(),
  updatedAt: time().notNull(),
})
const owner = () =>
  text()
    .notNull()
    .references(() => user.id, { onDelete: 'cascade' })

export const user = sqliteTable('user', {
  ...common(),
  name: text().notNull(),
  email: text().notNull().unique(),
  emailVerified: integer({ mode: 'boolean' }).notNull(),
  image: text(),
})

export const session = sqliteTable('session', {
  ...common(),
  userId: owner(),
  token: text().notNull().unique(),
  expiresAt: time().notNull(),
  ipAddress: text(),
  userAgent: text(),
})

export const account = sqliteTable('account', {
  ...common(),
  userId: owner(),
  accountId: text().notNull(),
  providerId: text().notNull(),
  password: text(),
  accessToken: text(),
  refreshToken: text(),
  idToken: text(),
  accessTokenExpiresAt: time(),
  refreshTokenExpiresAt: time(),
  scope: text(),
})

export const verification = sqliteTable('verification', {
  ...common(),
  identifier: text().notNull(),
  value: text().notNull(),
  expiresAt: time().notNull(),
})

export const note = sqliteTable('note', {
  id: integer().primaryKey(),
  userId: owner(),
  text: text().notNull(),
})
