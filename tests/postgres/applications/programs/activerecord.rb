# frozen_string_literal: true

require 'active_record'

ActiveRecord::Base.establish_connection(ENV.fetch('DATABASE_URL'))

# The initial schema.
class CreateShop < ActiveRecord::Migration[6.1]
  def change
    %w[pgcrypto citext].each { |name| enable_extension name }
    create_customers
    create_orders
    add_check_constraint :orders, 'total >= 0', name: 'positive'
    add_foreign_key :orders, :customers, on_delete: :cascade, validate: false
    reversible { |direction| direction.up { validate_foreign_key :orders, :customers } }
  end

  def create_customers
    create_table :customers, id: :uuid, comment: 'Buyers' do |t|
      t.citext :email, null: false, index: { unique: true }
      t.jsonb :settings, default: {}, index: { using: :gin }
      t.string :tags, array: true, default: []
      t.inet :address
    end
  end

  def create_orders
    create_table :orders do |t|
      t.references :customer, type: :uuid
      t.decimal :total, precision: 8, scale: 2
      t.daterange :delivery
      t.interval :warranty
      t.timestamps
    end
  end
end

class Customer < ActiveRecord::Base
  has_many :orders
end

class Order < ActiveRecord::Base
  belongs_to :customer
  attribute :warranty, :interval
end

def check(expected, actual)
  raise "expected #{expected.inspect}, got #{actual.inspect}" unless expected == actual
end

def schema
  ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string
end

if ARGV[0] == 'migrate'
  %i[up down up].each do |direction|
    ActiveRecord::Migrator.new(direction, [CreateShop.new('CreateShop', 1)], ActiveRecord::SchemaMigration).migrate
  end
  File.write('schema.rb', schema)
  parts = ['using: :gin', 'default: [], array: true', 'on_delete: :cascade', 'comment: "Buyers"', 'name: "positive"']
  check [], parts - File.read('schema.rb').scan(Regexp.union(parts))
  load './schema.rb'
  check File.read('schema.rb'), schema
else
  days = Date.new(2025, 1, 1)...Date.new(2025, 1, 8)
  customer = Customer.create!(email: 'Buyer@example.com', settings: { news: true }, tags: %w[new], address: '192.0.2.1')
  check customer, Customer.create_or_find_by!(email: 'BUYER@example.com')
  customer.with_lock { customer.orders.create!(total: 12.5, delivery: days, warranty: 2.years) }
  Customer.upsert_all([{ email: 'buyer@example.com', tags: %w[old] }], unique_by: :email)
  found = Customer.eager_load(:orders).where('settings @> ? AND address << ?', '{"news": true}', '192.0.2.0/24').first
  check [%w[old], days, 2.years], [found.tags, found.orders[0].delivery, found.orders[0].warranty]
  check({ customer.id => 12.5 }, Order.group(:customer_id).sum(:total))
  Order.connection.reset_pk_sequence!('orders')
  check 2, customer.orders.create!(total: 1).id
  customer.delete
  check 0, Order.count
end
