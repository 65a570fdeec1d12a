/** The features' parts of the schema. Only audits and metrics load this. */
import type { FeatureSchema } from '../app/feature.ts'
import { billingSchema } from '../billing/schema/schema.ts'
import { ordersSchema } from '../orders/schema/schema.ts'

export const featureSchemas: readonly FeatureSchema[] = [billingSchema, ordersSchema]
