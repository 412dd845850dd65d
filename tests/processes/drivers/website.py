"""A site made with Django: its own migrations, models with all kinds of relations, and fields that change while there are rows."""

import datetime
import decimal
import sys

import django
from django.apps import AppConfig
from django.conf import settings


class Shop(AppConfig):
    name, label, path = "__main__", "shop", "."


host, port = sys.argv[1].rsplit(":", 1)
settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "trandb", "USER": "ada", "HOST": host, "PORT": port}},
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
    INSTALLED_APPS=[
        "__main__.Shop",
        "django.contrib.admin",
        "django.contrib.auth",
        "django.contrib.contenttypes",
        "django.contrib.messages",
        "django.contrib.sessions",
    ],
    TEMPLATES=[],
    USE_TZ=True,
)
django.setup()

from django.contrib.auth.models import Group, Permission, User  # noqa: E402
from django.core.management import call_command  # noqa: E402
from django.db import IntegrityError, connection, models, transaction  # noqa: E402
from django.db.models import Avg, Count, F, Q, Sum, Window  # noqa: E402
from django.db.models.functions import Lower, Rank, TruncMonth  # noqa: E402


class Author(models.Model):
    name = models.CharField(max_length=80, unique=True)
    friends = models.ManyToManyField("self")

    class Meta:
        app_label = "shop"


class Book(models.Model):
    title = models.CharField(max_length=200)
    author = models.ForeignKey(Author, on_delete=models.CASCADE, related_name="books")
    price = models.DecimalField(max_digits=8, decimal_places=2)
    sold = models.PositiveIntegerField(default=0)
    published = models.DateField(db_index=True)
    about = models.JSONField(default=dict)
    changed = models.DateTimeField(auto_now=True)

    class Meta:
        app_label = "shop"
        indexes = [models.Index(Lower("title"), name="by_title"), models.Index(fields=["-price"], name="dear_first")]
        constraints = [
            models.UniqueConstraint(fields=["author", "title"], name="one_of_a_title"),
            models.CheckConstraint(condition=Q(price__gte=0), name="not_for_nothing"),
        ]


def with_models():
    authors = Author.objects.bulk_create([Author(name=f"author {i}") for i in range(20)])
    authors[0].friends.add(authors[1], authors[2])
    assert authors[1].friends.get() == authors[0]
    day = datetime.date(2026, 1, 31)
    Book.objects.bulk_create(
        Book(title=f"Book {i}", author=authors[i % 20], price=i, published=day + datetime.timedelta(days=i), about={"pages": [i]})
        for i in range(200)
    )
    assert Book.objects.filter(title__icontains="book 19", about__pages__contains=[195]).get().price == 195
    assert Book.objects.update(sold=F("sold") + 1) == 200
    dear = Author.objects.annotate(worth=Sum("books__price"), count=Count("books")).order_by("-worth").first()
    assert (dear.name, dear.worth, dear.count) == ("author 19", decimal.Decimal(1090), 10)
    months = Book.objects.annotate(month=TruncMonth("published")).values("month").annotate(mean=Avg("price")).order_by("month")
    assert len(months) == 8 and months[0]["mean"] == 0
    rank = Window(Rank(), partition_by=F("author"), order_by=F("price").desc())
    assert Book.objects.annotate(rank=rank).filter(rank=1).count() == 20
    try:
        with transaction.atomic():
            Book.objects.create(title="Book 1", author=authors[1], price=1, published=day)
        raise AssertionError("there is such a book")
    except IntegrityError:
        pass
    with transaction.atomic():
        book = Book.objects.select_for_update().select_related(None).get(title="Book 7")
        book.title = "Seven"
        book.save()
        # Looked at when the transaction ends.
        Book.objects.create(title="early", author_id=1000, price=1, published=day)
        Author.objects.create(id=1000, name="late")
    Author.objects.filter(books__title="Seven").delete()
    assert Book.objects.count() == 191


def with_fields_that_change():
    def change(old, name, new):
        new.set_attributes_from_name(name)
        new.model = Book
        with connection.schema_editor() as editor:
            editor.alter_field(Book, old, new, strict=True)
        return new

    field = Book._meta.get_field
    text = change(field("sold"), "sold", models.CharField(max_length=20))
    change(text, "copies", models.BigIntegerField(null=True))
    change(field("price"), "price", models.DecimalField(max_digits=9, decimal_places=3))
    change(field("published"), "published", models.DateTimeField())
    with connection.schema_editor() as editor:
        added = models.IntegerField(default=5, db_index=True)
        added.set_attributes_from_name("stars")
        editor.add_field(Book, added)
        editor.remove_constraint(Book, Book._meta.constraints[0])
        editor.alter_db_table(Author, "shop_author", "shop_writer")
    with connection.cursor() as cursor:
        cursor.execute("SELECT price, copies, stars FROM shop_book WHERE title = 'Seven' OR title = 'Book 9'")
        assert cursor.fetchall() == [(decimal.Decimal("9.000"), 1, 5)]


call_command("migrate", verbosity=0)
ada = User.objects.create_superuser("ada", "ada@example.org", "secret")
editors = Group.objects.create(name="editors")
editors.permissions.set(Permission.objects.filter(codename__startswith="change_"))
ada.groups.add(editors)
assert User.objects.get(groups__permissions__codename="change_user").check_password("secret")
with connection.schema_editor() as editor:
    editor.create_model(Author)
    editor.create_model(Book)
with_models()
with_fields_that_change()
assert "shop_book" in connection.introspection.table_names()
call_command("inspectdb", "shop_book", stdout=open("/dev/null", "w"))
call_command("flush", interactive=False, verbosity=0)
assert User.objects.count() == 0
print("good")
