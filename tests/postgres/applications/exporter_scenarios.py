"""Prometheus's postgres_exporter, as a member of pg_monitor."""

import re

from tests.lab import PASSWORD, free_port, request, wait_for_http


def postgres_exporter(app):
    app.server.psql(f"CREATE USER monitor PASSWORD '{PASSWORD}' IN ROLE pg_monitor")
    app.sql("CREATE TABLE items (id int PRIMARY KEY)")
    app.sql("INSERT INTO items SELECT generate_series(1, 50)")
    app.sql("ANALYZE items")

    for server_port in set(app.server.ports):
        address = f"127.0.0.1:{free_port()}"
        app.variables = {"DATA_SOURCE_NAME": f"postgresql://monitor:{PASSWORD}@127.0.0.1:{server_port}/{app.name}?sslmode=disable"}
        exporter = app.start(app.installed / "usr/bin/prometheus-postgres-exporter", f"--web.listen-address={address}")
        wait_for_http(f"http://{address}/", exporter)
        metrics = request("GET", f"http://{address}/metrics")

        def values(name, label="", metrics=metrics):
            return {float(value) for labels, value in re.findall(rf"(?m)^{name}(\{{.*\}})? (\S+)$", metrics) if label in labels}

        own = f'datname="{app.name}"'
        assert values("pg_up") == values("pg_scrape_collector_success") == {1}
        assert values("pg_exporter_last_scrape_error") == {0}
        assert values("pg_settings_work_mem_bytes") == {4 << 20}
        for name in "pg_database_size_bytes", "pg_stat_database_xact_commit", "pg_stat_database_numbackends", "pg_stat_activity_count":
            assert max(values(name, own)) > 0, name
        assert max(values("pg_stat_database_tup_inserted", own)) >= 50

    assert "err=" not in app.log.read_text()


SCENARIOS = {"postgres-exporter": postgres_exporter}
