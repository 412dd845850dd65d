import sys
import unittest

import django
import pghistory
import pgtrigger
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.db import DatabaseError

settings.configure(
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "pghistory", "pgtrigger", "shop"],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "pghistory"}},
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
)
django.setup()

if sys.argv[1] == "migrate":
    call_command("makemigrations", "shop")
    call_command("migrate")
    sys.exit()

products = apps.get_model("shop.Product").objects
products.create(name="tea", price=4)
with pghistory.context(reason="sale"):
    products.update(price=3)
    products.update(price=3)
with unittest.TestCase().assertRaisesRegex(DatabaseError, "Cannot delete rows"):
    products.all().delete()
with pgtrigger.ignore("shop.Product:keep_priced"):
    products.all().delete()

events = list(apps.get_model("pghistory.Events").objects.order_by("pgh_id").values_list("pgh_label", "pgh_diff", "pgh_context"))
assert events == [("insert", None, None), ("update", {"price": [4, 3]}, {"reason": "sale"}), ("delete", None, None)], events
call_command("pgtrigger", "install")
call_command("migrate", "shop", "zero")
