/**
 * What a person says about subjects: what is given away, and who is who. Each calls what the command line calls, and
 * asked twice it is done once.
 */
import { z } from 'zod'
import { endGiven, giveAway } from '../../library/calls/subjects/doors.ts'
import { linkCustomer, mergeSubjects } from '../../library/calls/subjects/subjects.ts'
import { creditWarnings, grantWarnings } from '../../library/calls/subjects/suggestions.ts'
import { text } from '../shared/columns.ts'
import { confirmText, idText, reasonText, requireConfirmed, timeInput } from '../shared/inputs.ts'
import { actionRoute, type ApiRoute } from '../shared/route.ts'

export const grantRoutes: readonly ApiRoute[] = [
  actionRoute({
    path: '/grants/preview',
    summary: 'Check a grant for unknown names, without changing anything.',
    shape: {
      body: z.strictObject({ subject: idText, entitlements: z.array(idText).max(50) }),
      answer: z.strictObject({ warnings: z.array(text) }),
    },
    handle: async ({ db, parts }, { body }) => ({
      warnings: await grantWarnings(
        db,
        body.subject,
        body.entitlements,
        parts.config.billing?.catalogue,
      ),
    }),
  }),
  actionRoute({
    path: '/grants',
    summary:
      'Grant entitlements manually, idempotently by id. `until` is null for no end, and `confirm` is the subject.',
    shape: {
      body: z.strictObject({
        /** Chosen by whoever asks, a new one for a new grant: what is asked twice is given once. */
        id: z.string().min(8).max(255),
        subject: idText,
        entitlements: z
          .array(
            z.strictObject({
              entitlement: z.string().min(1).max(255),
              quantity: z.number().int().min(1).default(1),
            }),
          )
          .min(1)
          .max(50),
        until: timeInput.nullable(),
        reason: reasonText,
        confirm: confirmText,
      }),
      answer: z.strictObject({ order_id: text, subject: text, warnings: z.array(text).optional() }),
    },
    handle: async ({ db, parts }, { body, by }) => {
      const { id, subject, entitlements } = body
      requireConfirmed(body.confirm, subject)
      const until = body.until === null ? null : new Date(body.until)
      const request = { id, subject, entitlements, until, ...by }
      const given = await db.transaction((tx) => giveAway(db, tx, request))
      const names = entitlements.map(({ entitlement }) => entitlement)
      const warnings = creditWarnings(parts.config.billing?.catalogue, names)
      return { order_id: given, subject, ...(warnings.length > 0 && { warnings }) }
    },
  }),
  actionRoute({
    path: '/grants/{order_id}/end',
    summary: 'End a manual grant. `confirm` is its order id.',
    shape: {
      params: z.strictObject({ order_id: idText }),
      body: z.strictObject({ reason: reasonText, confirm: confirmText }),
      answer: z.strictObject({
        order_id: text,
        outcome: z.enum(['ended', 'already_ended']),
      }),
    },
    handle: async ({ db }, { params: { order_id: id }, body, by }) => {
      requireConfirmed(body.confirm, id)
      const outcome = await db.transaction((tx) => endGiven(db, tx, { id, ...by }))
      return { order_id: id, outcome }
    },
  }),
  actionRoute({
    path: '/subjects/{subject}/merge',
    summary: 'Merge two subjects permanently. `confirm` is the subject.',
    shape: {
      params: z.strictObject({ subject: idText }),
      body: z.strictObject({ into: idText, reason: reasonText, confirm: confirmText }),
      answer: z.strictObject({ outcome: z.enum(['merged', 'existed']) }),
    },
    handle: async ({ db }, { params: { subject: from }, body, by }) => {
      requireConfirmed(body.confirm, from)
      const merge = { from, into: body.into, ...by }
      const outcome = await db.transaction((tx) => mergeSubjects(db, tx, merge))
      return { outcome }
    },
  }),
  actionRoute({
    path: '/customers/link',
    summary: "Link a provider's customer to a subject. `confirm` is the subject.",
    shape: {
      body: z.strictObject({
        /** The source's name in the configuration. */
        source: idText,
        account: idText.optional(),
        customer: idText,
        subject: idText,
        /** Also where the customer is linked with another subject. */
        replace: z.boolean().default(false),
        reason: reasonText,
        confirm: confirmText,
      }),
      answer: z.strictObject({ outcome: z.enum(['linked', 'existed']) }),
    },
    handle: async ({ db, parts }, { body, by }) => {
      const { reason: _, confirm: typed, ...link } = body
      requireConfirmed(typed, link.subject)
      const outcome = await db.transaction((tx) =>
        linkCustomer({ db, config: parts.config }, tx, { ...link, ...by }),
      )
      return { outcome }
    },
  }),
]
