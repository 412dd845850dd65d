from proteus import Model, config

config.set_trytond("postgresql:///tryton")
Party, Category = Model.get("party.party"), Model.get("party.category")

customers = Category(name="Customers")
customers.childs.new(name="Retail")
customers.save()
for name in "Ada Lovelace", "Grace Hopper":
    party = Party(name=name)
    party.addresses[0].city = "London"
    party.categories.extend(Category.find([("name", "=", "Retail")]))
    party.save()

assert [party.code for party in Party.find([("categories", "child_of", [customers.id], "parent")])] == ["1", "2"]
[grace] = Party.find([("rec_name", "ilike", "%hopper%"), ("addresses.city", "=", "London")])
grace.name = "Grace B. Hopper"
grace.save()
grace.delete()
assert len(Model.get("party.address").find([])) == 1
