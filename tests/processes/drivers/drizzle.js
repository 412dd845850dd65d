// Drizzle makes tables from a description, finds nothing to change afterwards, and reads them back.

const assert = require('node:assert');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { relations, sql } = require('drizzle-orm');
const { drizzle } = require('drizzle-orm/node-postgres');
const pg = require('drizzle-orm/pg-core');

const mood = pg.pgEnum('mood', ['sad', 'glad']);
const users = pg.pgTable('users', {
  id: pg.serial().primaryKey(),
  name: pg.varchar({ length: 40 }).notNull().unique(),
  mood: mood().default('glad'),
  city: pg.text().default('London'),
  joined: pg.timestamp().defaultNow(),
  tags: pg.text().array(),
  notes: pg.jsonb().default({}),
});
const posts = pg.pgTable(
  'posts',
  {
    id: pg.integer().primaryKey().generatedAlwaysAsIdentity(),
    author: pg.integer().references(() => users.id, { onDelete: 'cascade' }),
    title: pg.text(),
  },
  (post) => [pg.index('by_author').on(post.author, post.title.desc()), pg.check('counted', sql`${post.id} > 0`)],
);
const ofUsers = relations(users, ({ many }) => ({ posts: many(posts) }));
const ofPosts = relations(posts, ({ one }) => ({ by: one(users, { fields: [posts.author], references: [users.id] }) }));
module.exports = { mood, users, posts, ofUsers, ofPosts };

async function main(url) {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), 'drizzle-'));
  process.on('exit', () => fs.rmSync(cwd, { recursive: true }));
  const program = path.join(path.dirname(require.resolve('drizzle-kit')), 'bin.cjs');
  const kit = (...words) => execFileSync('node', [program, ...words, '--dialect', 'postgresql', '--url', url], { cwd, encoding: 'utf8' });
  assert.match(kit('push', '--schema', __filename), /Changes applied/);
  assert.match(kit('push', '--verbose', '--schema', __filename), /No changes detected/);
  kit('pull', '--out', 'pulled');
  const pulled = fs.readFileSync(path.join(cwd, 'pulled/schema.ts'), 'utf8');
  for (const part of ['serial().primaryKey()', 'index("by_author")', 'onDelete("cascade")', 'check("counted"']) {
    assert(pulled.includes(part), `${part} is not in ${pulled}`);
  }

  const db = drizzle(url, { schema: module.exports });
  await db.transaction(async (db) => {
    const [{ id }] = await db.insert(users).values({ name: 'Ada' }).returning();
    await db.insert(posts).values([{ author: id, title: 'Notes' }, { author: id, title: 'Letters' }]);
  });
  const found = await db.query.users.findMany({ columns: { name: true }, with: { posts: { columns: { title: true }, orderBy: posts.title } } });
  assert.deepStrictEqual(found, [{ name: 'Ada', posts: [{ title: 'Letters' }, { title: 'Notes' }] }]);
  await db.$client.end();
}

// drizzle-kit loads this file for its tables.
if (require.main === module) main(`postgres://ada@${process.argv[2]}/trandb`);
