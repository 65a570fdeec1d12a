import { Controller, Get, NotFoundException, Param, ParseUUIDPipe, Post } from '@nestjs/common'
import Stripe from 'stripe'
import { EntityManager } from 'typeorm'
import { hookledger } from './hookledger.config.js'
import { Order, OrdersService, Product } from './shop.js'

const { STRIPE_API_KEY = '', STRIPE_API_BASE, APP_URL = 'http://127.0.0.1:3000' } = process.env
// `hookledger dev` sets STRIPE_API_BASE to its simulated Stripe.
const base = STRIPE_API_BASE ? new URL(STRIPE_API_BASE) : undefined
const stripe = new Stripe(
  STRIPE_API_KEY,
  base && {
    host: base.hostname,
    port: base.port,
    protocol: base.protocol === 'http:' ? 'http' : 'https',
  },
)

@Controller()
export class OrdersController {
  constructor(
    private readonly orders: OrdersService,
    private readonly manager: EntityManager,
  ) {}

  @Post('products/:sku/orders')
  async place(@Param('sku') sku: string) {
    const product = await this.manager.findOneBy(Product, { sku })
    if (product === null) throw new NotFoundException()
    // The row commits before the payment exists.
    const { id, total } = await this.orders.place(product)
    const price_data = { currency: 'eur', unit_amount: total, product_data: { name: sku } }
    const { url } = await stripe.checkout.sessions.create({
      mode: 'payment',
      line_items: [{ quantity: 1, price_data }],
      payment_intent_data: { metadata: hookledger.orders.tag(id) },
      success_url: `${APP_URL}/orders/${id}`,
    })
    return { id, url }
  }

  @Get('orders/:id')
  async show(@Param('id', ParseUUIDPipe) id: string) {
    const order = await this.manager.findOneBy(Order, { id })
    if (order === null) throw new NotFoundException()
    return order
  }
}
