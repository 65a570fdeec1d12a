/** The customer page. */
import { z } from 'zod'
import { HookledgerError } from '../../core/errors.ts'
import { activityLimit, customerActivity, recentEventKeys } from './activity.ts'
import { findCustomer } from './find-customer.ts'
import { customerProblems } from './problems.ts'
import { findSubject } from '../explain/find-subject.ts'
import { eventHits } from '../explain/search.ts'
import { readSubject } from './subject-record.ts'
import { defineRoute, type ApiRoute } from '../shared/route.ts'
import { exactNumber, idText, moment } from '../shared/schemas.ts'
import { subjectAnswer } from './subject-shapes.ts'
import { searchHit } from '../shared/list-shapes.ts'

const text = z.string()
const rows = (shape: z.ZodRawShape): z.ZodType => z.array(z.strictObject(shape))
const money = { order_id: text, amount: exactNumber, currency: text, recorded_at: moment }

const answer = z.strictObject({
  subjects: z.array(text),
  /** Null unless exactly one subject matches. */
  access: subjectAnswer.nullable(),
  problems: rows({
    cause: text,
    fix: z.enum(['accept', 'repair', 'replay', 'redecide', 'retry', 'link', 'grant']).nullable(),
    kind: z.enum(['finding', 'event', 'operation']),
    id: text,
    order_id: text.nullable(),
  }),
  orders: rows({
    order_id: text,
    workflow: text,
    state: text,
    entitles: z.boolean(),
    opened_at: moment,
  }),
  subscriptions: rows({
    subscription_id: text,
    source: text,
    order_id: text,
    state: text,
    access_until: moment.nullable(),
  }),
  payments: rows({ payment_id: text, source: text, applied: z.boolean(), ...money }),
  refunds: rows({ refund_id: text, effect_type: text, reversed: z.boolean(), ...money }),
  credits: rows({
    subject: text,
    credit: text,
    balance: exactNumber,
    frozen: exactNumber,
    upcoming: exactNumber,
  }),
  messages: rows({
    operation_id: text,
    name: text,
    destination: text,
    state: text,
    created_at: moment,
  }),
  /** The customer's 10 newest events. */
  events: z.array(searchHit),
  /** The configured sources, for linking a provider customer. */
  sources: rows({ name: text, provider: text }),
  truncated: z.boolean(),
  /** The customer index is catching up, so events may be missing. */
  indexing: z.boolean(),
})

/** The routes. */
export const customerRoutes: readonly ApiRoute[] = [
  defineRoute({
    method: 'GET',
    path: '/subjects/{subject}/summary',
    permission: 'read',
    summary:
      'Get everything about a customer, given a subject, an email address, a user id, an order id or a provider id.',
    shape: {
      params: z.strictObject({
        subject: idText.refine((id) => !id.includes('\0'), 'must not contain NUL'),
      }),
      answer,
    },
    handle: async ({ db, parts }, { params: { subject: id } }) => {
      const match = await findCustomer(db, id, await findSubject(db, id))
      const { subjects, orderIds, eventKeys } = match
      if (subjects.length + orderIds.length + eventKeys.length === 0)
        throw new HookledgerError(
          'HKL_NOT_FOUND',
          'no customer matches: search by email address, user id or provider id',
        )
      const only = subjects.length === 1 ? subjects[0] : undefined
      const [access, problems, activity, events] = await Promise.all([
        only === undefined ? null : readSubject(db, only),
        customerProblems(db, match),
        customerActivity(db, match),
        recentEventKeys(db, match).then((keys) => eventHits(db, keys)),
      ])
      const truncated =
        access?.is_cut === true ||
        Object.values(activity).some((list) => list.length === activityLimit)
      return {
        subjects,
        access,
        problems,
        ...activity,
        events,
        sources: [...parts.config.sources.values()].map(({ name, source }) => ({
          name,
          provider: source.provider,
        })),
        truncated,
        indexing: !match.complete,
      }
    },
  }),
]
