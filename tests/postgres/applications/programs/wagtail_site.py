from django.contrib.auth.models import User
from django.core.management import call_command
from django.test import Client
from home.models import HomePage
from wagtail.models import Page
from wagtail.search.query import Phrase, PlainText


def titles(pages):
    return sorted(page.title for page in pages)


home = HomePage.objects.get()
client = Client()
client.force_login(User.objects.create_superuser("editor"))
for slug, title in [("bread", "Baking sourdough bread"), ("cakes", "Baked cakes"), ("tea", "Green tea")]:
    form = {"title": title, "slug": slug, "action-publish": "1"}
    assert client.post(f"/admin/pages/add/home/homepage/{home.pk}/", form).status_code == 302

for _ in range(2):
    pages = Page.objects.live()
    assert titles(pages.search("bake")) == ["Baked cakes", "Baking sourdough bread"]
    assert titles(pages.search(Phrase("sourdough bread"))) == ["Baking sourdough bread"]
    assert titles(pages.search(Phrase("bread sourdough"))) == []
    assert titles(pages.search(PlainText("bake") & ~PlainText("bread"))) == ["Baked cakes"]
    assert titles(pages.autocomplete("gre")) == ["Green tea"]
    call_command("update_index")

for path in "/search/?query=tea", "/tea/", "/admin/", f"/admin/pages/{home.pk}/", "/admin/pages/search/?q=tea", "/admin/reports/site-history/":
    assert b"Green tea" in client.get(path).content, path

Page.objects.get(slug="tea").move(Page.objects.get(slug="cakes"), pos="last-child")
assert client.get("/cakes/tea/").status_code == 200
Page.objects.get(slug="cakes").delete()
assert titles(Page.objects.search("tea")) == []
