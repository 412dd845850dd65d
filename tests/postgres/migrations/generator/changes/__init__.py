"""Every kind of schema change. `coverage` reports the missing ones."""

from . import access, native, objects, tables

CHANGES = [variant for module in (tables, objects, access, native) for change in module.CHANGES for variant in change.variants()]
