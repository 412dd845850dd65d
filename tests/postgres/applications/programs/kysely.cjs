const assert = require("node:assert/strict");
const { Kysely, Migrator, PostgresDialect, sql } = require("kysely");
const { jsonArrayFrom } = require("kysely/helpers/postgres");
const { Pool } = require("pg");

const db = new Kysely({ dialect: new PostgresDialect({ pool: new Pool() }) });
const reviews = {
  up: ({ schema }) =>
    schema
      .createTable("reviews")
      .addColumn("book_id", "bigint", (column) => column.references("books.id").onDelete("cascade"))
      .addColumn("reader", "text")
      .addColumn("stars", "integer", (column) => column.notNull().defaultTo(3))
      .addPrimaryKeyConstraint("reviews_key", ["book_id", "reader"])
      .execute(),
  down: ({ schema }) => schema.dropTable("reviews").execute(),
};

async function migrate() {
  const migrator = new Migrator({ db, provider: { getMigrations: async () => ({ reviews }) } });
  for (const step of ["migrateToLatest", "migrateDown", "migrateUp"]) {
    const { error, results } = await migrator[step]();
    assert.ifError(error);
    assert.equal(results.length, 1);
  }
}

async function use() {
  await db.transaction().setIsolationLevel("serializable").execute(async (transaction) => {
    for (const stars of [2, 5]) {
      const insert = transaction.insertInto("reviews").values({ book_id: 1, reader: "ada", stars });
      await insert.onConflict((conflict) => conflict.constraint("reviews_key").doUpdateSet({ stars })).execute();
    }
  });
  const nested = (query) => jsonArrayFrom(query.selectFrom("reviews").select("stars").whereRef("book_id", "=", "books.id")).as("reviews");
  const books = await db.selectFrom("books").select(["title", nested]).where("tags", "@>", sql.val(["classic"])).execute();
  assert.deepEqual(books, [{ title: "Emma", reviews: [{ stars: 5 }] }]);
  const { columns } = (await db.introspection.getTables()).find((table) => table.name === "authors");
  assert.deepEqual(columns.map((column) => column.isAutoIncrementing), [true, false, false]);
}

({ migrate, use })[process.argv[2]]().finally(() => db.destroy());
