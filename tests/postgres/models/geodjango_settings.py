"""Django's settings for `spatial_clients.py`. The server is given by libpq's variables, and each test that passes is listed in a file."""

import os
import unittest

from django.apps import apps
from django.conf import settings
from django.test.runner import DiscoverRunner

DATABASES = {alias: {"ENGINE": "django.contrib.gis.db.backends.postgis", "NAME": os.environ["PGDATABASE"], "TEST": {"NAME": f"test_{alias}"}} for alias in ("default", "other")}
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
SECRET_KEY = "geodjango"
TEST_RUNNER = "geodjango_settings.Runner"
USE_TZ = False


class Result(unittest.TextTestResult):
    def addSuccess(self, test):
        super().addSuccess(test)
        with open(os.environ["PASSED_TESTS"], "a") as passed:
            print(test.id(), file=passed)


class Runner(DiscoverRunner):
    def get_resultclass(self):
        return Result

    def run_tests(self, test_labels, **options):
        # runtests.py installs all GIS applications, also those that need rasters and are not tested.
        apps.set_installed_apps([app for app in settings.INSTALLED_APPS if not app.startswith("gis_tests.") or app in test_labels])
        return super().run_tests(test_labels, **options)
