/** The shop's own entities and services, of which only the data source knows of Hookledger. */
import { Injectable, Module } from '@nestjs/common'
import { InjectRepository, TypeOrmModule } from '@nestjs/typeorm'
import { joinable } from 'hookledger'
import {
  Column,
  DataSource,
  Entity,
  MoreThan,
  PrimaryColumn,
  PrimaryGeneratedColumn,
  type Repository,
} from 'typeorm'

@Entity('products')
export class Product {
  @PrimaryColumn('text') sku!: string
  @Column('integer') price!: number
  @Column('integer') units!: number
}

@Entity('orders')
export class Order {
  @PrimaryGeneratedColumn('uuid') id!: string
  @Column('text') sku!: string
  @Column('integer') total!: number
  @Column('text') status!: 'pending' | 'paid' | 'refunded'
}

@Injectable()
export class StockService {
  constructor(@InjectRepository(Product) private readonly products: Repository<Product>) {}

  /** Takes one unit, and returns false if none is left. */
  async take(sku: string): Promise<boolean> {
    const { affected } = await this.products.decrement({ sku, units: MoreThan(0) }, 'units', 1)
    return affected === 1
  }
}

@Injectable()
export class OrdersService {
  constructor(
    @InjectRepository(Order) private readonly orders: Repository<Order>,
    private readonly stock: StockService,
  ) {}

  place({ sku, price }: Product): Promise<Order> {
    return this.orders.save(this.orders.create({ sku, total: price, status: 'pending' }))
  }

  /** Returns false if the product is sold out. */
  async fulfill(id: string): Promise<boolean> {
    const { sku } = await this.orders.findOneByOrFail({ id })
    if (!(await this.stock.take(sku))) return false
    await this.setStatus(id, 'paid')
    return true
  }

  async setStatus(id: string, status: Order['status']): Promise<void> {
    await this.orders.update(id, { status })
  }
}

@Module({
  imports: [
    TypeOrmModule.forRootAsync({
      useFactory: () => ({
        type: 'postgres',
        url: process.env.DATABASE_URL,
        schema: 'public',
        entities: [Product, Order],
        installExtensions: false,
      }),
      dataSourceFactory: async (options) => joinable(new DataSource(options!)),
    }),
    TypeOrmModule.forFeature([Product, Order]),
  ],
  providers: [OrdersService, StockService],
  exports: [OrdersService],
})
export class ShopModule {}
