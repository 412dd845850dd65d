"""The harness of all Python suites and benchmarks. Its servers listen on loopback only.

  processes   child processes, free ports, bounded waits and cleanup
  web         HTTP requests that ignore proxy settings
  node        one TranDB node
  database    SQL sessions on a running server
  servers     TranDB clusters and PostgreSQL servers
  runner      the command line of a suite whose tests are functions of a `Lab`
"""

from .database import PASSWORD, USER, Database, Endpoint, psql
from .node import Node
from .processes import JAVA, ROOT, Processes, eventually, free_port, kill, use_ports
from .runner import Lab, main, run_each
from .servers import POSTGRES_BIN, SLOW_READY_SECONDS, Cluster, Postgres
from .web import OPENER, authorization, request, responds, wait_for_http

__all__ = [
    "JAVA", "OPENER", "PASSWORD", "POSTGRES_BIN", "ROOT", "SLOW_READY_SECONDS", "USER",
    "Cluster", "Database", "Endpoint", "Lab", "Node", "Postgres", "Processes",
    "authorization", "eventually", "free_port", "kill", "main", "psql", "request", "responds", "run_each", "use_ports", "wait_for_http",
]
