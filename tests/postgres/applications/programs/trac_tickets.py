from trac.env import Environment
from trac.ticket.model import Ticket

ticket = Ticket(Environment("site"))
ticket.populate({"summary": "Water the roses", "reporter": "ada", "status": "new", "milestone": "milestone1"})
assert ticket.insert() == 1
ticket["priority"] = "critical"
ticket.save_changes("grace", "The hose is in the shed")
