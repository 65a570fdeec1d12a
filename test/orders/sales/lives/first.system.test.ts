// @module-tag crash
import { playThird } from './play.ts'

playThird(0)
