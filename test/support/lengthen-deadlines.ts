/** The first set-up file, because some modules copy a deadline when they load. */
import { lengthenDeadlines } from './deadlines.ts'

lengthenDeadlines()
