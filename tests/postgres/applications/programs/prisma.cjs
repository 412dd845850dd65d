const assert = require('node:assert/strict');
const { PrismaPg } = require('@prisma/adapter-pg');
const { PrismaClient } = require(`${process.cwd()}/client`);

async function main() {
  const adapter = new PrismaPg({ connectionString: process.env.DATABASE_URL });
  const db = new PrismaClient({ adapter, transactionOptions: { maxWait: 10000, timeout: 120000 } });
  const posts = { create: [{ title: 'First', tags: ['a'], meta: { pinned: true } }, { state: 'LIVE', score: 2.5 }] };
  await db.author.create({ data: { name: 'Writer', posts } });
  await db.author.upsert({ where: { name: 'Reader' }, create: { name: 'Reader' }, update: { created: new Date() } });
  await assert.rejects(db.author.create({ data: { name: 'Writer' } }), { code: 'P2002' });

  const change = { where: { meta: { path: ['pinned'], equals: true } }, data: { tags: { push: 'b' }, score: { increment: 1 } } };
  await db.$transaction((inner) => inner.post.updateMany(change), { isolationLevel: 'Serializable' });
  const where = { posts: { some: { tags: { has: 'b' }, title: { contains: 'IRS', mode: 'insensitive' } } } };
  const author = await db.author.findFirstOrThrow({ where, include: { posts: { orderBy: { score: 'asc' } } } });
  assert.deepEqual(author.posts.map((post) => post.tags), [['a', 'b'], []]);
  const groups = await db.post.groupBy({ by: ['state'], _sum: { score: true }, orderBy: { state: 'asc' } });
  assert.deepEqual(groups.map((group) => `${group.state} ${group._sum.score}`), ['DRAFT 1', 'LIVE 2.5']);

  await db.author.delete({ where: { name: 'Writer' } });
  assert.equal(await db.post.count(), 0);
  await db.$disconnect();
}

main();
