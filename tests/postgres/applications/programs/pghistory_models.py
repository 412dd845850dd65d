import pghistory
import pgtrigger
from django.db import models


@pghistory.track(pghistory.InsertEvent(), pghistory.UpdateEvent(), pghistory.DeleteEvent())
class Product(models.Model):
    name = models.TextField()
    price = models.IntegerField()

    class Meta:
        triggers = [pgtrigger.Protect(name="keep_priced", operation=pgtrigger.Delete, condition=pgtrigger.Q(old__price__gt=0))]
