/**
 * Each life draws its shop, its host, Stripe's answers, its sales and its mishaps from a seed. At full size, the lives
 * have every pair of those values. `HOOKLEDGER_LIVES` plays so many instead, from the seed `HOOKLEDGER_ROUND` on.
 */
import { expect, it } from 'vitest'
import { coveringSeeds, describeDraw, draw, missingPairs } from './lives/draw.ts'
import { useDrawnShops } from './lives/drawn-shop.ts'
import { judge } from './lives/judge.ts'
import { Life } from './lives/life.ts'

const open = useDrawnShops()
const {
  HOOKLEDGER_LIVES: count,
  HOOKLEDGER_ROUND: first = 1,
  HOOKLEDGER_TEST_SIZE: size,
} = process.env
const usual = size === 'full' ? coveringSeeds() : [6, 53, 101, 223, 310, 502, 586, 680, 850]
const seeds = count ? Array.from({ length: Number(count) }, (_, at) => Number(first) + at) : usual

it('has every pair of values at full size, and prints those that this run lacks', () => {
  expect(missingPairs(coveringSeeds())).toEqual([])
  const missing = missingPairs(seeds)
  console.log(
    `${missing.length} pairs are missing. The first are:\n${missing.slice(0, 30).join('\n')}`,
  )
})

it.each(seeds)(
  'life %i fulfills each accepted sale once, or reports it',
  async (seed) => {
    const life = new Life(await open(draw(seed)), seed)
    const differences = await life.play().then(
      () => judge(life),
      (error) => [error.stack],
    )
    if (differences.length > 0) expect.fail([describeDraw(life.drawn), ...differences].join('\n'))
  },
  280_000,
)
