const assert = require('node:assert/strict');
const { EntityGenerator } = require('@mikro-orm/entity-generator');
const { EntitySchema, LockMode, MikroORM } = require('@mikro-orm/postgresql');

function connect(isSecondVersion) {
  const author = new EntitySchema({
    name: 'Author',
    properties: {
      id: { type: 'uuid', primary: true, defaultRaw: 'gen_random_uuid()' },
      name: { type: 'string', unique: true, comment: 'Pen name' },
      rank: { enum: true, items: ['guest', 'staff'], nativeEnumName: 'author_rank', default: 'guest' },
    },
  });
  const post = new EntitySchema({
    name: 'Post',
    properties: {
      id: { type: 'integer', primary: true },
      version: { type: 'integer', version: true },
      title: { type: 'string', length: isSecondVersion ? 120 : 80, index: true },
      state: { enum: true, items: ['draft', 'live', ...(isSecondVersion ? ['archived'] : [])], default: 'draft' },
      score: { type: 'integer', default: 0 },
      author: { kind: 'm:1', entity: 'Author', deleteRule: 'cascade' },
      readers: { kind: 'm:n', entity: 'Author' },
      ...(isSecondVersion && { tags: { type: 'string[]', nullable: true }, meta: { type: 'json', nullable: true } }),
    },
    checks: [{ expression: 'score >= 0' }],
  });
  return MikroORM.init({ clientUrl: process.env.DATABASE_URL, entities: [author, post], extensions: [EntityGenerator] });
}

const steps = {
  async migrate(em) {
    em.create('Post', { title: 'First', state: 'live', author: { name: 'Writer' } });
    await em.flush();
  },

  async use(em, orm) {
    await em.upsert('Author', { name: 'Writer', rank: 'staff' });
    await em.transactional(async (inner) => {
      const author = await inner.findOneOrFail('Author', { rank: 'staff' }, { lockMode: LockMode.PESSIMISTIC_WRITE });
      inner.create('Post', { title: 'Second', state: 'archived', tags: ['a', 'b'], meta: { pinned: true }, author, readers: [author] });
    });
    em.clear();
    const where = { $or: [{ tags: { $contains: ['b'] }, meta: { pinned: true } }, { title: { $ilike: 'fir%' } }] };
    const found = await em.find('Post', where, { populate: ['readers'], orderBy: { title: 'asc' }, limit: 2 });
    assert.deepEqual(found.map((post) => [post.state, post.readers.length]), [['live', 0], ['archived', 1]]);
    found.forEach((post) => post.score++);
    await em.flush();
    assert.equal(await em.count('Post', { version: 2, score: 1 }), 2);
    await assert.rejects(em.nativeUpdate('Post', {}, { score: -1 }), { code: '23514' });
    assert.match((await orm.entityGenerator.generate()).join(), /ARCHIVED = 'archived'/);
    await orm.schema.dropSchema();
  },
};

connect(process.argv[2] === 'use').then(async (orm) => {
  await orm.schema.updateSchema();
  assert.equal(await orm.schema.getUpdateSchemaSQL({ wrap: false }), '');
  await steps[process.argv[2]](orm.em.fork(), orm);
  await orm.close();
});
