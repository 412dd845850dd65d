# frozen_string_literal: true

require 'sequel'

Sequel.extension :migration, :pg_range_ops
DB = Sequel.connect(ENV.fetch('DATABASE_URL'))
DB.extension :pg_array, :pg_json, :pg_range, :pg_enum, :schema_dumper

def expect(expected, actual)
  raise "expected #{expected.inspect}, got #{actual.inspect}" unless expected == actual
end

rooms = Sequel.migration do
  change do
    create_enum :view, %w[sea yard]
    create_table(:rooms) do
      primary_key :id
      String :name, null: false, unique: true, collate: '"en-x-icu"'
      column :view, :view, default: 'yard'
      column :features, 'text[]'
    end
    create_table(:stays) do
      primary_key :id
      foreign_key :room_id, :rooms, on_delete: :cascade, index: true
      daterange :nights
      jsonb :guest
      exclude [[:nights, '&&']], name: :one_guest
    end
  end
end

if ARGV[0] == 'migrate'
  %i[up down up].each { |direction| DB.transaction { rooms.apply(DB, direction) } }
else
  room = Class.new(Sequel::Model(:rooms)) { plugin :pg_auto_constraint_validations }
  %w[Birch alder].each { |name| room.create(name: name, features: Sequel.pg_array(['bath'])) }
  expect %w[alder Birch], room.order(:name).select_map(:name)
  begin
    room.create(name: 'alder')
    raise 'the duplicate was accepted'
  rescue Sequel::ValidationFailed => e
    expect [:name], e.errors.keys
  end

  march = Date.new(2026, 3, 1)
  guest = Sequel.pg_jsonb(name: 'Ada')
  2.times { |day| DB[:stays].insert_conflict.insert(room_id: 1, nights: (march + day)...(march + 3), guest: guest) }
  stays = DB[:stays].where(Sequel.pg_range_op(:nights).contains(Sequel.cast(march + 2, Date)))
  expect([guest.to_h], stays.use_cursor.map { |stay| stay[:guest].to_h.transform_keys(&:to_sym) })
  expect %w[sea yard], DB.schema(:rooms).to_h[:view][:enum_values]
  dump = DB.dump_schema_migration(same_db: true)
  ['foreign_key :room_id, :rooms', ':cascade', 'index [:room_id]'].each { |text| expect text, dump[text] }
end
