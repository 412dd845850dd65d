const assert = require('node:assert/strict');
const { Sequelize, DataTypes, Op, UniqueConstraintError } = require('sequelize');

const db = new Sequelize(process.env.DATABASE_URL, { logging: false });
const Guest = db.define('guest', {
  email: { type: DataTypes.CITEXT, unique: true },
  tier: { type: DataTypes.ENUM('basic', 'gold'), defaultValue: 'basic' },
  profile: DataTypes.JSONB,
  tags: DataTypes.ARRAY(DataTypes.TEXT),
  address: { type: DataTypes.INET, comment: 'Last login' },
}, { paranoid: true, indexes: [{ fields: ['profile'], using: 'gin', operator: 'jsonb_path_ops' }] });
const Booking = db.define('booking', { stay: DataTypes.RANGE(DataTypes.DATEONLY), price: DataTypes.DECIMAL(8, 2), notes: DataTypes.TSVECTOR });
Guest.hasMany(Booking, { onDelete: 'CASCADE' });

const steps = {
  async migrate() {
    const schema = db.getQueryInterface();
    await db.query('CREATE EXTENSION IF NOT EXISTS citext');
    await db.sync({ force: true });
    await db.sync({ alter: true });
    await schema.addColumn('guests', 'visits', DataTypes.INTEGER);
    await schema.changeColumn('guests', 'visits', { type: DataTypes.BIGINT, allowNull: false, defaultValue: 0 });
    await schema.renameColumn('guests', 'visits', 'nights');
    const { nights, tier, address } = await schema.describeTable('guests');
    assert.deepEqual([nights.type, nights.defaultValue, tier.special, address.comment], ['BIGINT', '0', ['basic', 'gold'], 'Last login']);
    assert.deepEqual((await schema.getForeignKeyReferencesForTable('bookings')).map((key) => key.referencedTableName), ['guests']);
  },

  async use() {
    const defaults = { profile: { home: { city: 'Oslo' } }, tags: ['quiet'], address: '192.0.2.7' };
    const attempts = await Promise.all([1, 2, 3].map(() => Guest.findOrCreate({ where: { email: 'Guest@example.com' }, defaults })));
    assert.equal(attempts.filter(([, isNew]) => isNew).length, 1);
    await assert.rejects(Guest.create({ email: 'GUEST@example.com' }), UniqueConstraintError);
    const [guest] = await Guest.upsert({ email: 'guest@example.com', tier: 'gold' });

    await db.transaction(async (transaction) => {
      await guest.reload({ transaction, lock: true });
      const notes = db.fn('to_tsvector', 'arriving late');
      await guest.createBooking({ stay: ['2025-03-01', '2025-03-05'], price: 410.5, notes }, { transaction });
    });
    const { count, rows } = await Guest.findAndCountAll({
      where: { tier: 'gold', 'profile.home.city': 'Oslo', profile: { [Op.contains]: defaults.profile }, tags: { [Op.overlap]: ['quiet', 'x'] } },
      include: { model: Booking, where: { stay: { [Op.overlap]: ['2025-03-04', '2025-04-01'] }, notes: { [Op.match]: db.fn('to_tsquery', 'arrive') } } },
      limit: 5,
    });
    assert.deepEqual([count, rows[0].address, rows[0].bookings[0].stay[1]], [1, '192.0.2.7', { value: '2025-03-05', inclusive: false }]);
    await guest.destroy();
    assert.deepEqual([await Guest.count(), await Booking.sum('price')], [0, 410.5]);
    await guest.destroy({ force: true });
    assert.equal(await Booking.count(), 0);
    await db.drop({});
  },
};

steps[process.argv[2]]().then(() => db.close());
