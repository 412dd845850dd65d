const assert = require('node:assert/strict');
const { ArrayContains, DataSource, EntitySchema, ILike, JsonContains } = require('typeorm');

function connect(isSecondVersion) {
  const author = new EntitySchema({
    name: 'author',
    columns: {
      id: { type: 'uuid', primary: true, generated: 'uuid' },
      name: { type: 'citext', unique: true, comment: 'Pen name' },
      created: { type: 'timestamptz', createDate: true },
    },
  });
  const post = new EntitySchema({
    name: 'post',
    columns: {
      id: { type: 'int', primary: true, generated: true },
      title: { type: 'varchar', length: 80, default: 'Untitled' },
      state: { type: 'enum', enum: ['draft', 'live', ...(isSecondVersion ? ['archived'] : [])], default: 'draft' },
      score: { type: 'numeric', precision: 5, scale: 1, default: 0 },
      ...(isSecondVersion && { tags: { type: 'text', array: true, default: '{}' }, meta: { type: 'jsonb', default: {} } }),
    },
    relations: {
      author: { type: 'many-to-one', target: 'author', onDelete: 'CASCADE', cascade: true },
      readers: { type: 'many-to-many', target: 'author', joinTable: true },
    },
    indices: [{ columns: ['title', 'score'] }],
    checks: [{ expression: 'score >= 0' }],
  });
  return new DataSource({ type: 'postgres', url: process.env.DATABASE_URL, entities: [author, post], synchronize: true }).initialize();
}

const steps = {
  async migrate(db) {
    await db.getRepository('post').save({ title: 'First', state: 'live', author: { name: 'Writer' } });
  },

  async use(db) {
    const [posts, authors] = [db.getRepository('post'), db.getRepository('author')];
    await authors.upsert({ name: 'WRITER' }, ['name']);
    await db.transaction('SERIALIZABLE', async (manager) => {
      const author = await manager.findOne('author', { where: { name: 'writer' }, lock: { mode: 'pessimistic_write' } });
      await manager.save('post', { title: 'Second', state: 'archived', tags: ['a', 'b'], meta: { pinned: true }, author, readers: [author] });
    });
    const where = [{ tags: ArrayContains(['b']), meta: JsonContains({ pinned: true }) }, { title: ILike('fir%') }];
    const [found, count] = await posts.findAndCount({ where, relations: { readers: true }, order: { title: 'ASC' }, take: 2 });
    assert.deepEqual([count, ...found.map((post) => [post.state, post.readers.length])], [2, ['live', 0], ['archived', 1]]);
    await assert.rejects(posts.decrement({ title: 'First' }, 'score', 1), { code: '23514' });
    await authors.delete({ name: 'writer' });
    assert.equal(await posts.count(), 0);
    await db.synchronize(true);
  },
};

connect(process.argv[2] === 'use').then(async (db) => {
  // The schema that TypeORM reads from the catalog must equal the one that it has created.
  assert.deepEqual((await db.driver.createSchemaBuilder().log()).upQueries, []);
  await steps[process.argv[2]](db);
  await db.destroy();
});
