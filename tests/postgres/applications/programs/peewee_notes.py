import os
import sys

from peewee import CharField, IntegerField, Model, TextField, fn
from playhouse.migrate import PostgresqlMigrator, migrate
from playhouse.postgres_ext import ArrayField, BinaryJSONField, HStoreField, Match, PostgresqlExtDatabase, ServerSide

db = PostgresqlExtDatabase(os.environ["PGDATABASE"], register_hstore=sys.argv[1] == "use")


class Note(Model):
    title = CharField(unique=True)
    tags = ArrayField(TextField)
    details = BinaryJSONField()
    labels = HStoreField()

    class Meta:
        database = db


if sys.argv[1] == "migrate":
    db.execute_sql("CREATE EXTENSION hstore")
    db.create_tables([Note])
    migrator = PostgresqlMigrator(db)
    with db.atomic():
        migrate(
            migrator.add_column("note", "rating", IntegerField(default=0)),
            migrator.rename_column("note", "rating", "stars"),
            migrator.add_column_default("note", "stars", 1),
            migrator.alter_column_type("note", "title", TextField()),
            migrator.add_index("note", ("stars", "title")),
        )
    assert ["stars", "title"] in [index.columns for index in db.get_indexes("note")]
else:
    Note.create(title="Watering roses", tags=["garden"], details={"done": False}, labels={"room": "yard"})
    Note.create(title="Buy tea", tags=["shop", "soon"], details={"done": True}, labels={})
    Note.update(labels=Note.labels.update(owner="ada")).where(Note.tags.contains("garden")).execute()
    assert Note.get(Note.labels.contains({"owner": "ada"})).labels == {"room": "yard", "owner": "ada"}
    assert Note.get(Note.details.contains({"done": True})).title == "Buy tea"
    assert Note.select(fn.COUNT(Note.id)).where(Match(Note.title, "rose", "english")).scalar() == 1
    with db.atomic():
        assert [note.id for note in ServerSide(Note.select().order_by(Note.id))] == [1, 2]
