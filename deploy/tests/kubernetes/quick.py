"""Checks what the chart renders, without a cluster."""

import functools
import tempfile
import tomllib
import unittest
from pathlib import Path

import yaml  # type: ignore[import-untyped]

from common import CHART, REPOSITORY, Object, refused, run

OPTIONS = ("--kube-version=1.34.3", "--namespace=shop", "--set=image.repository=trandb,auth.existingSecret=auth,tls.existingSecret=tls")
EVERYTHING = (
    "replicas=5,tls.existingSecret=,tls.certManager.issuerRef.name=ca,tls.extraHosts={db.example},encryption.existingSecret=disk,"
    "backup.destinations={s3://bucket/db?region=r,/backups/db},backup.keySecret=key,backup.existingClaim=shared,"
    "backup.credentialsSecret=cloud,serviceMonitor.enabled=true,serviceMonitor.labels.team=a,prometheusRule.enabled=true,"
    "config.storage.cipher=chacha20-poly1305,nodeSelector.pool=db,tolerations[0].key=db,image.pullSecrets[0].name=pull"
)
REFUSALS = {
    "replicas=2": "/replicas",
    "replica=5": "'replica' not allowed",
    "safeToStopSeconds=601": "/safeToStopSeconds",
    "config.node.insecure=true": "/config/node/insecure",
    "config.node.bootstrap=majority": "/config/node/bootstrap",
    "config.storage.key=secret": "/config/storage/key",
    "config.shutdown=null": "shutdown'",
    "backup.cron=daily": "/backup/cron",
    "backup.destinations={/data}": "/backup/destinations",
    "backup.destinations={s3://bucket}": "need backup.keySecret",
    "backup.destinations={/backups},backup.plaintext=true": "need backup.existingClaim",
    "image.repository=": "set image.repository",
    "tls.certManager.issuerRef.name=ca": "only one of",
    "auth.existingSecret=": "would generate new secrets",
    "tls.existingSecret=": "would generate new secrets",
}


@functools.cache
def render(values: str = "") -> dict[str, Object]:
    text = run("helm", "template", "db", CHART, *OPTIONS, f"--set={values}")
    return {f"{it['kind']}/{it['metadata']['name']}": it for it in yaml.safe_load_all(text) if it}


def nodes(values: str = "") -> Object:
    return dict(render(values)["StatefulSet/db-trandb"]["spec"])


def settings(values: str = "") -> Object:
    return tomllib.loads(render(values)["ConfigMap/db-trandb"]["data"]["node.toml"])


def environment(values: str = "") -> Object:
    return {it["name"]: it.get("value") or it["valueFrom"] for it in nodes(values)["template"]["spec"]["containers"][0]["env"]}


class Chart(unittest.TestCase):
    def test_lint(self) -> None:
        for values in ("", EVERYTHING):
            run("helm", "lint", "--strict", CHART, *OPTIONS, f"--set={values}")

    def test_invalid_values_are_refused(self) -> None:
        for values, reason in REFUSALS.items():
            with self.subTest(values):
                refused(reason, render, values)

    def test_an_unquoted_tls_version_stays_text(self) -> None:
        self.assertIn('min_version = "1.3"', run("helm", "template", "db", CHART, *OPTIONS, "--set-json=config.tls.min_version=1.3"))

    def test_a_new_cluster_has_the_default_placement(self) -> None:
        self.assertNotIn("partitions", settings()["node"])
        self.assertEqual(settings("config.node.partitions=6")["node"]["partitions"], 6)

    def test_clients_need_tls_and_a_password(self) -> None:
        self.assertEqual(environment()["TRANDB_NODE__INSECURE"], "false")
        self.assertTrue(settings()["tls"]["dir"] and settings()["auth"]["admin_password_file"])
        self.assertEqual([port["port"] for port in render()["Service/db-trandb"]["spec"]["ports"]], [7400, 7402, 7404, 7405])

    def test_all_pods_are_restricted_and_use_one_image(self) -> None:
        for name in ("StatefulSet/db-trandb", "Job/db-trandb-health", "Job/db-trandb-configure"):
            pod = render(EVERYTHING)[name]["spec"]["template"]["spec"]
            self.assertTrue(pod["securityContext"]["runAsNonRoot"] and not pod["automountServiceAccountToken"])
            self.assertEqual(pod["securityContext"]["seccompProfile"], {"type": "RuntimeDefault"})
            self.assertEqual((pod["nodeSelector"], pod["imagePullSecrets"]), ({"pool": "db"}, [{"name": "pull"}]))
            for container in pod.get("initContainers", []) + pod["containers"]:
                self.assertRegex(container["image"], "^trandb:")
                expected = {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]}}
                self.assertEqual(container["securityContext"], expected)

    def test_nodes_are_join_only_after_the_health_check(self) -> None:
        reference = environment()["TRANDB_NODE__BOOTSTRAP"]["configMapKeyRef"]
        health, marker = render()["Job/db-trandb-health"], render()[f"ConfigMap/{reference['name']}"]
        self.assertEqual((settings()["node"]["bootstrap"], marker["data"][reference["key"]]), ("all", "never"))
        first, second = (int(it["metadata"]["annotations"]["helm.sh/hook-weight"]) for it in (health, marker))
        self.assertLess(first, second)

    def test_volumes_are_retained_and_disruptions_are_limited(self) -> None:
        self.assertEqual(set(nodes()["persistentVolumeClaimRetentionPolicy"].values()), {"Retain"})
        self.assertEqual(render()["PodDisruptionBudget/db-trandb"]["spec"], {"maxUnavailable": 1, "selector": nodes()["selector"]})
        spread = {it["topologyKey"]: it["whenUnsatisfiable"] for it in nodes()["template"]["spec"]["topologySpreadConstraints"]}
        self.assertEqual(spread["topology.kubernetes.io/zone"], "DoNotSchedule")

    def test_settings_restart_pods_but_scaling_does_not(self) -> None:
        self.assertEqual(nodes()["template"], nodes("replicas=5")["template"])
        self.assertNotEqual(nodes()["template"], nodes("config.node.threads=2")["template"])

    def test_the_certificate_covers_nodes_and_clients(self) -> None:
        certificate = render(EVERYTHING)["Certificate/db-trandb"]["spec"]
        hosts = environment(EVERYTHING)["TRANDB_HTTP__HOSTS"].split(",")
        self.assertIn("db.example", hosts)
        self.assertLessEqual({*hosts, "node.trandb.internal", "*.db-trandb-nodes.shop.svc.cluster.local"}, set(certificate["dnsNames"]))
        self.assertLessEqual({"server auth", "client auth"}, set(certificate["usages"]))
        self.assertIn(certificate["secretName"], str(nodes(EVERYTHING)["template"]["spec"]["volumes"]))

    def test_the_backup_schedule_replaces_the_previous_one(self) -> None:
        arguments = render(EVERYTHING)["Job/db-trandb-configure"]["spec"]["template"]["spec"]["containers"][0]["args"]
        self.assertLessEqual({"--replace", "0 3 * * *", "s3://bucket/db?region=r", "/backups/db"}, set(arguments))
        self.assertNotIn("--plaintext", arguments)

    def test_backup_credentials_are_variables_and_files(self) -> None:
        pod = nodes(EVERYTHING)["template"]["spec"]
        volumes = {it["name"]: it for it in pod["volumes"]}
        mounts = {it["mountPath"]: volumes.get(it["name"]) for it in pod["containers"][0]["volumeMounts"]}
        self.assertEqual(pod["containers"][0]["envFrom"], [{"secretRef": {"name": "cloud"}}])
        self.assertIn("'sources': [{'secret': {'name': 'cloud'}}]", str(mounts["/etc/trandb/backup-credentials"]))

    def test_the_rollback_guard_knows_the_size(self) -> None:
        policy = render("replicas=7")["ValidatingAdmissionPolicy/db-trandb.shop.rollback"]["spec"]
        self.assertEqual(policy["validations"][0]["expression"], "int(object.data.replicas) >= 7")


class Currency(unittest.TestCase):
    def test_the_node_knows_every_setting(self) -> None:
        known = tomllib.loads((REPOSITORY / "config/node.toml").read_text())
        for section, values in settings(EVERYTHING).items():
            for key, value in values.items():
                self.assertIs(type(value), type(known.get(section, {}).get(key)), f"{section}.{key}")

    def test_version(self) -> None:
        version = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["package"]["version"]
        self.assertEqual(yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"], version)

    def test_alert_rules(self) -> None:
        rules = yaml.safe_load((REPOSITORY / "docker/alerts.yml").read_text())
        self.assertEqual(render(EVERYTHING)["PrometheusRule/db-trandb"]["spec"], rules, "copy docker/alerts.yml to the chart's files/")

    def test_plain_manifests(self) -> None:
        committed = REPOSITORY / "deploy/kubernetes"
        with tempfile.TemporaryDirectory() as directory:
            run(committed / "render", directory)
            for name in ("trandb.yaml", "join-only.yaml"):
                text = (committed / name).read_text()
                self.assertEqual(text, Path(directory, name).read_text(), "run deploy/kubernetes/render")
                self.assertNotIn("kind: Secret", text)


if __name__ == "__main__":
    unittest.main()
