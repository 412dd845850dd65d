"""Changes that PostgreSQL lacks: placement, graphs, hypertables and continuous aggregates."""

from functools import partial

from .change import CHANGED_ROW, Change

native = partial(Change, is_native=True)
INDEX = "CREATE INDEX by_amount ON items (amount)"

PLACEMENT = [
    native("AlterTableAction.SetOptions.reference", "ALTER TABLE items SET (placement = 'reference')", setup=INDEX),
    native("Ddl.CreateIndex.range_placement", INDEX, layout="WITH (placement = 'range')"),
    native("AlterTableAction.ResetOptions.placement", "ALTER TABLE items RESET (placement)", layout="WITH (placement = 'reference')"),
    native("AlterTableAction.AddColumn.reference", "ALTER TABLE items ADD note text", "UPDATE items SET note = 'noted' WHERE id = 1",
           layout="WITH (placement = 'reference')"),
    native("Ddl.CreateIndex.local", f"{INDEX} WITH (placement = 'local')"),
    native("AlterTableAction.SetOptions.local_index", "ALTER INDEX by_amount SET (placement = 'local')", setup=INDEX),
    native("AlterTableAction.SetOptions.regions", "ALTER TABLE items SET (regions = 'home', replicas = 1, leader_region = 'home')"),
]

LINKS = "CREATE TABLE links (id int PRIMARY KEY, origin int, arrival int); INSERT INTO links VALUES (1, 1, 2), (2, 2, 3)"
EDGES = "EDGE TABLES (links SOURCE KEY (origin) REFERENCES items (id) DESTINATION KEY (arrival) REFERENCES items (id))"
VERTICES = "CREATE PROPERTY GRAPH net VERTEX TABLES (items LABEL item PROPERTIES (id, amount, spare) LABEL stock PROPERTIES (id))"
ITEMS = "ALTER PROPERTY GRAPH net ALTER VERTEX TABLE items"
NEW_LINK = CHANGED_ROW, "INSERT INTO links VALUES (3, 3, 4)"
graph = partial(native, setup=f"{LINKS}; {VERTICES} {EDGES}", source="(SELECT * FROM GRAPH_TABLE (net MATCH (a)-[]->(b) COLUMNS (a.amount, b.id)))")

GRAPHS = [
    native("Ddl.CreateGraph", f"{VERTICES} {EDGES}", NEW_LINK, setup=LINKS),
    native("AlterGraph.Add", f"ALTER PROPERTY GRAPH net ADD {EDGES}", NEW_LINK, setup=f"{LINKS}; {VERTICES}"),
    graph("AlterGraph.Drop", "ALTER PROPERTY GRAPH net DROP EDGE TABLES (links)", NEW_LINK),
    graph("AlterElement.AddLabels", f"{ITEMS} ADD LABEL goods PROPERTIES (id)", NEW_LINK),
    graph("AlterElement.DropLabel", f"{ITEMS} DROP LABEL stock", NEW_LINK),
    graph("AlterElement.AddProperties", f"{ITEMS} ALTER LABEL item ADD PROPERTIES (seen)", NEW_LINK),
    graph("AlterElement.DropProperties", f"{ITEMS} ALTER LABEL item DROP PROPERTIES (amount)", NEW_LINK),
    graph("Ddl.Drop.graph", "DROP PROPERTY GRAPH net", NEW_LINK),
]

HYPERTABLE = "SELECT count(*) FROM create_hypertable('items', by_range('id', 4), migrate_data => true)"
COMPRESSION = "ALTER TABLE items SET (timescaledb.compress, timescaledb.compress_segmentby = 'label')"
COMPRESS = "SELECT count(compress_chunk(chunk)) FROM show_chunks('items', older_than => 8) chunk"
SUMS = "CREATE MATERIALIZED VIEW sums WITH (timescaledb.continuous) AS SELECT time_bucket(2, id) AS bucket, sum(amount) AS amount FROM items GROUP BY 1"
REFRESH = "CALL refresh_continuous_aggregate('sums', NULL, NULL)"
summed = partial(native, later_setup=(HYPERTABLE, SUMS), source="sums")

TIME_SERIES = [
    native("Statement.CreateHypertable", HYPERTABLE),
    native("Statement.CreateHypertable.without_key", HYPERTABLE, key="NOT NULL"),
    native("Statement.SetChunkInterval", "SELECT count(*) FROM set_chunk_time_interval('items', 8)", later_setup=(HYPERTABLE,)),
    native("AlterTableAction.SetOptions.compress", COMPRESSION, later_setup=(HYPERTABLE,)),
    native("AlterTableAction.AddColumn.compressed", "ALTER TABLE items ADD note text", "UPDATE items SET note = 'noted' WHERE id = 1",
           later_setup=(HYPERTABLE, COMPRESSION, COMPRESS)),
    native("Ddl.CreateTableAs.continuous", f"{SUMS} WITH NO DATA", later_setup=(HYPERTABLE,), final_statements=(REFRESH, "TABLE sums")),
    summed("AlterTableAction.SetOptions.real_time", "ALTER MATERIALIZED VIEW sums SET (timescaledb.materialized_only = false)", final_statements=(REFRESH, "TABLE sums")),
    summed("Ddl.Drop.continuous", "DROP MATERIALIZED VIEW sums"),
]

CHANGES = PLACEMENT + GRAPHS + TIME_SERIES
