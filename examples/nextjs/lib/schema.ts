import { integer, pgTable, primaryKey, serial, text, timestamp } from 'drizzle-orm/pg-core'

export const summaries = pgTable(
  'summaries',
  {
    subject: text().notNull(),
    requestId: text('request_id').notNull(),
    summary: text().notNull(),
    createdAt: timestamp('created_at', { withTimezone: true }).notNull().defaultNow(),
  },
  (table) => [primaryKey({ columns: [table.subject, table.requestId] })],
)

export const members = pgTable(
  'members',
  { subject: text().notNull(), name: text().notNull() },
  (table) => [primaryKey({ columns: [table.subject, table.name] })],
)

/** The app's inbox. Yours may send emails instead. */
export const notices = pgTable('notices', {
  id: serial().primaryKey(),
  subject: text().notNull(),
  text: text().notNull(),
})

export const keywordLists = pgTable(
  'keyword_lists',
  {
    subject: text().notNull(),
    requestId: text('request_id').notNull(),
    keywords: text().notNull(),
    createdAt: timestamp('created_at', { withTimezone: true }).notNull().defaultNow(),
  },
  (table) => [primaryKey({ columns: [table.subject, table.requestId] })],
)

/** The most that a customer wants to pay for overage in one period. */
export const spendingCaps = pgTable('spending_caps', {
  subject: text().primaryKey(),
  dollars: integer().notNull(),
})
