"""Settings and test runner for Django's `runtests.py`. libpq reads the address and the user from the environment."""

import os

from django.test.runner import DiscoverRunner
from skip_list import SkipList

DATABASES = {
    alias: {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "TEST": {"NAME": f"django_{alias}"}}
    for alias in ("default", "other")
}
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
SECRET_KEY = "django-suite"
TEST_RUNNER = "django_suite.Runner"
USE_TZ = False


class Runner(DiscoverRunner):
    skips = SkipList("django")

    def load_tests_for_label(self, *args):
        return self.skips.remove_from(super().load_tests_for_label(*args))

    def build_suite(self, *args, **kwargs):
        suite = super().build_suite(*args, **kwargs)
        if not os.environ["PARTIAL_RUN"]:
            self.skips.check_all_exist()
        return suite

    def suite_result(self, suite, result, **kwargs):
        return 0 if self.skips.report(result) else 1
