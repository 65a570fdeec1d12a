/** One subject: what it may use now, and because of what. */
import { z } from 'zod'
import { HookledgerError } from '../../core/errors.ts'
import { readSubject } from './subject-record.ts'
import { defineRoute, type ApiRoute } from '../shared/route.ts'
import { idText } from '../shared/schemas.ts'
import { subjectAnswer } from './subject-shapes.ts'

/** The routes. */
export const subjectRoutes: readonly ApiRoute[] = [
  defineRoute({
    method: 'GET',
    path: '/subjects/{subject}',
    permission: 'read',
    summary: "Get a subject's entitlements, orders, customers and merges.",
    shape: { params: z.strictObject({ subject: idText }), answer: subjectAnswer },
    handle: async ({ db }, { params: { subject } }) => {
      const record = await readSubject(db, subject)
      if (record !== null) return record
      throw new HookledgerError(
        'HKL_NOT_FOUND',
        'no order, entitlement or link names this subject: search for an order or a customer',
      )
    },
  }),
]
