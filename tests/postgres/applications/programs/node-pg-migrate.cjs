// node-pg-migrate derives the down migration from these steps.
exports.up = (pgm) => {
  const hotel = (name) => ({ schema: "hotel", name });
  const bookings = hotel("bookings");

  pgm.createExtension("btree_gist", { ifNotExists: true });
  pgm.createSchema("hotel");
  pgm.createType(hotel("state"), ["held", "paid"]);
  pgm.createDomain(hotel("room"), "integer", { check: "VALUE > 0" });
  pgm.createSequence(hotel("invoices"), { start: 100, increment: 10 });
  pgm.createTable(
    bookings,
    {
      id: { type: "bigint", primaryKey: true, sequenceGenerated: { precedence: "ALWAYS" } },
      room: { type: "hotel.room", notNull: true },
      guest: { type: "text", collation: '"en-x-icu"', comment: "As in the passport" },
      nights: { type: "daterange", notNull: true },
      changed: "timestamptz",
    },
    { comment: "One row for each stay" },
  );
  pgm.addColumns(bookings, {
    status: { type: "hotel.state", notNull: true, default: "held" },
    length: { type: "integer", expressionGenerated: "upper(nights) - lower(nights)" },
  });
  pgm.renameColumn(bookings, "status", "state");
  pgm.addConstraint(bookings, "no_overlap", { exclude: "USING gist (room WITH =, nights WITH &&)" });
  pgm.renameConstraint(bookings, "no_overlap", "one_guest_at_a_time");
  pgm.createIndex(bookings, [{ name: "guest", sort: "DESC" }], { where: "state = 'held'", include: "room" });
  pgm.createFunction(hotel("touch"), [], { returns: "trigger", language: "plpgsql" }, "BEGIN NEW.changed := now(); RETURN NEW; END");
  pgm.createTrigger(bookings, "touched", { when: "BEFORE", operation: ["INSERT", "UPDATE"], level: "ROW", function: hotel("touch") });
  pgm.createPolicy(bookings, "own", { command: "SELECT", using: "guest = current_setting('hotel.guest')" });
  pgm.createView(hotel("stays"), {}, "SELECT id, length, state FROM hotel.bookings");
  pgm.createMaterializedView(hotel("occupancy"), { data: false }, "SELECT room, sum(length) FROM hotel.bookings GROUP BY room");
  pgm.renameMaterializedViewColumn(hotel("occupancy"), "sum", "nights");
};
