const { PrismaPg } = require('@prisma/adapter-pg');
const { Pool } = require('pg');

const [CHAR, NAME, TEXT] = [18, 19, 25];

// The adapter rejects two types that the WebAssembly schema engine reads from the catalog, on PostgreSQL too.
class CatalogPool extends Pool {
  async query(...args) {
    const result = await super.query(...args);
    for (const field of result.fields ?? []) {
      if ([CHAR, NAME].includes(field.dataTypeID)) field.dataTypeID = TEXT;
    }
    return result;
  }
}

module.exports = {
  experimental: { adapter: true },
  engine: 'js',
  schema: 'schema.prisma',
  adapter: async () => new PrismaPg(new CatalogPool({ connectionString: process.env.DATABASE_URL, allowExitOnIdle: true })),
};
