/** The shop for the command line: `npx hookledger migrate --environment test` prepares the database of the tests. */
import { createShop } from './shop.ts'

export const hookledger = createShop()
