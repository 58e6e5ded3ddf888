"""`k8sha backup manifests` and `k8sha restore manifests`, as a user runs them, on a real control plane.

The module has its own cluster, because a backup would include the objects that other tests leave behind.
"""

import json
import os
import shutil
import stat
import sys
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.restore import manifests as manifest_checks
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Run, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.experiments.backups.manifests.backup import Backup
from tests.conftest import kept
from tests.restore_objects import restore_manifests

ROOT = Path(__file__).parents[3]
VAULT_MANIFESTS = ROOT / "fixtures" / "restore" / "vault.yaml"
TIMEOUT = 300.0
USAGE_ERROR = 2
PIN = 83017462

# No server backs this webhook, so a restore has to create the Deed objects before it.
BLOCKING_WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: deeds.vault.example.com}
webhooks:
- name: deeds.vault.example.com
  clientConfig: {service: {name: notary, namespace: vault}}
  rules: [{apiGroups: [vault.example.com], apiVersions: [v1], resources: [deeds], operations: [CREATE]}]
  failurePolicy: Fail
  sideEffects: None
  admissionReviewVersions: [v1]
"""


def command(kept_cluster, *arguments):
    """Runs `k8sha` in an environment in which it finds the cluster."""
    env = {**os.environ, **kept_cluster.env}
    argv = [sys.executable, "-m", "pytest_k8sha.cli", *arguments]
    return processes.run(argv, timeout=TIMEOUT, env=env, cwd=ROOT, check=False)


def run_backup(kept_cluster, folder, *options):
    return command(kept_cluster, "backup", "manifests", "vault", "--out", folder, *options)


def run_restore(kept_cluster, folder, *options, into="vault"):
    return command(kept_cluster, "restore", "manifests", folder, "--into", into, *options)


def vault_object(api_version, kind, name, **fields):
    metadata = {"name": name, "namespace": "vault"}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def custom_resource_definition(kind, singular):
    """The definition of Deed, under other names."""
    objects = manifests.load([VAULT_MANIFESTS])
    definition = next(obj for obj in objects if obj["kind"] == "CustomResourceDefinition")
    definition["metadata"]["name"] = f"{singular}s.vault.example.com"
    definition["spec"]["names"] = {
        "kind": kind,
        "listKind": f"{kind}List",
        "plural": f"{singular}s",
        "singular": singular,
    }
    return definition


def application():
    objects = manifests.load([VAULT_MANIFESTS])
    for obj in objects:
        # No controller in this cluster would remove a finalizer.
        obj["metadata"].pop("finalizers", None)

    # A backup omits the built-in kind Event, but must keep a custom kind of that name.
    event_definition = custom_resource_definition("Event", "event")
    event = vault_object("vault.example.com/v1", "Event", "auction", spec={"holder": "acme"})
    return [*objects, event_definition, event, yaml.safe_load(BLOCKING_WEBHOOK)]


def web_deployment(*, app_label, replicas):
    labels = {"app": app_label}
    pod_spec = {"containers": [{"name": "web", "image": "web"}]}
    spec = {
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod_spec},
    }
    return vault_object("apps/v1", "Deployment", "web", spec=spec)


def by_key(objects):
    return {Key.of(obj): obj for obj in objects}


def dry_run_restore(cluster, folder, backed_up, live_objects=()):
    """Runs the check that the API server accepts a backup of one object, and returns its judge."""
    saved = Backup(folder, by_key([backed_up]))
    inspection = manifest_checks.BackupInspection(folder, saved, [], by_key(live_objects), {})

    judge = Judge()
    manifest_checks.check_accepted(cluster, inspection, judge)
    return judge


@pytest.fixture(scope="module")
def kept_cluster(tmp_path_factory):
    with kept(tmp_path_factory.mktemp("state"), "vault=local,nodes=1") as started:
        yield started


@pytest.fixture(scope="module", autouse=True)
def vault(kept_cluster, tmp_path_factory):
    """The cluster, with the application installed."""
    run = Run("r-manifests", "test", 2**31)
    private = tmp_path_factory.mktemp("private")
    cluster = Cluster(kept_cluster.state, LocalProvider(), run=run, private=private)
    cluster.apply(application())
    return cluster


@pytest.fixture(scope="module")
def backup_folder(tmp_path_factory):
    return tmp_path_factory.mktemp("manifests") / "backup"


@pytest.fixture(scope="module")
def completed_backup(kept_cluster, backup_folder):
    """Writes a backup to ``backup_folder``, and returns the command's summary."""
    result = run_backup(kept_cluster, backup_folder, "--json")
    assert result.code == 0, result.stderr
    return json.loads(result.stdout)


@pytest.mark.usefixtures("completed_backup")
class TestBackup:
    @pytest.mark.parametrize("kind", ["Deed", "Event"])
    def test_includes_custom_resources(self, completed_backup, kind):
        assert completed_backup["counts"][kind] == 1

    def test_has_as_many_objects_as_the_application(self, completed_backup):
        assert sum(completed_backup["counts"].values()) == len(application())

    @pytest.mark.parametrize("path", [".", "Secret/vault.json"], ids=["folder", "secrets"])
    def test_is_accessible_only_to_its_owner(self, backup_folder, path):
        mode = (backup_folder / path).stat().st_mode

        assert mode & (stat.S_IRWXG | stat.S_IRWXO) == 0

    def test_refuses_a_folder_that_is_not_empty(self, kept_cluster, backup_folder):
        result = run_backup(kept_cluster, backup_folder)

        assert result.code == USAGE_ERROR, result.stderr
        assert "not empty" in result.stderr


@pytest.mark.usefixtures("completed_backup")
class TestRestore:
    def test_does_not_overwrite_objects_by_default(self, kept_cluster, backup_folder):
        result = run_restore(kept_cluster, backup_folder)

        assert result.code == USAGE_ERROR, result.stderr
        assert "already holds" in result.stderr

    def test_refuses_a_cluster_that_k8sha_did_not_create(self, kept_cluster, backup_folder):
        result = run_restore(kept_cluster, backup_folder, into="context:prod")

        assert result.code == USAGE_ERROR, result.stderr
        assert "did not create" in result.stderr

    def test_refuses_a_backup_that_lacks_a_file(self, kept_cluster, backup_folder, tmp_path):
        incomplete = shutil.copytree(backup_folder, tmp_path / "backup")
        (incomplete / "ConfigMap" / "vault.json").unlink()

        result = run_restore(kept_cluster, incomplete, "--overwrite")

        assert result.code == USAGE_ERROR, result.stderr
        assert "is listed in metadata.json, but is missing" in result.stderr

    def test_recreates_deleted_objects_unchanged(self, vault, kept_cluster, backup_folder):
        webhook = yaml.safe_load(BLOCKING_WEBHOOK)
        vault.resource(webhook["apiVersion"], webhook["kind"]).delete(webhook["metadata"]["name"])
        namespaces = vault.resource("v1", "Namespace")
        namespaces.delete("vault")
        eventually(
            lambda: namespaces.find("vault") is None, what="the namespace is gone", timeout=TIMEOUT
        )

        result = run_restore(kept_cluster, backup_folder, "--overwrite", "--json")

        assert result.code == 0, result.stdout + result.stderr
        summary = json.loads(result.stdout)
        assert summary["failures"] == {}
        assert summary["counts"]["restored-equal"] == len(application())
        deed = vault.resource("vault.example.com/v1", "Deed").get("main-street-1", "vault")
        assert deed["spec"]["shares"] == 3


@pytest.fixture
def conflicting_crd(vault):
    """A second definition of the kind Deed, which the API server stores but never serves."""
    crd = custom_resource_definition("Deed", "act")
    yield crd
    vault.resource(crd["apiVersion"], crd["kind"]).delete(crd["metadata"]["name"])


def test_a_restore_continues_after_a_crd_with_a_name_conflict(vault, conflicting_crd, tmp_path):
    config_map = vault_object("v1", "ConfigMap", "after")
    saved = Backup(tmp_path, by_key([conflicting_crd, config_map]))

    method, restore = restore_manifests(saved, vault)

    assert method.applied.count == 1
    (refusal,) = [finding for finding in restore.findings() if finding.code == "restore-rejected"]
    assert refusal.object.name == "acts.vault.example.com"
    assert "already in use" in refusal.seen


@pytest.fixture
def live_deployment(vault):
    (deployment,) = vault.apply([web_deployment(app_label="shop", replicas=0)])
    yield deployment
    vault.resource("apps/v1", "Deployment").delete("web", "vault")


@pytest.mark.parametrize(
    ("replicas", "expected"),
    [
        pytest.param(1, Verdict.PASSED, id="valid backup"),
        pytest.param(-1, Verdict.FAILED, id="invalid backup"),
    ],
)
def test_a_dry_run_ignores_an_immutable_field_of_the_live_object(
    vault, live_deployment, tmp_path, replicas, expected
):
    """The Deployment was recreated with another selector, which is no fault of the backup."""
    backed_up = web_deployment(app_label="web", replicas=replicas)

    judge = dry_run_restore(vault, tmp_path, backed_up, [live_deployment])

    assert judge.conclude()[0] is expected, judge.findings
    unchanged = vault.resource("apps/v1", "Deployment").get("web", "vault")
    assert unchanged["spec"]["replicas"] == 0


@pytest.fixture(params=[{"pin": PIN}, PIN], ids=["value is a number", "stringData is a number"])
def invalid_secret(request):
    return vault_object("v1", "Secret", "pin", stringData=request.param)


def test_the_value_of_a_rejected_secret_is_redacted(vault, invalid_secret, tmp_path):
    (finding,) = dry_run_restore(vault, tmp_path, invalid_secret).findings
    assert finding.verdict is Verdict.FAILED
    assert str(PIN) in finding.seen, "the test needs an API server that quotes the value"

    redacted = Redactor().text(finding.seen)

    assert str(PIN) not in redacted
    assert ".stringData" in redacted


def test_a_restore_does_not_print_the_value_of_an_invalid_secret(
    kept_cluster, invalid_secret, tmp_path
):
    (tmp_path / "pin.yaml").write_text(yaml.safe_dump(invalid_secret))

    result = run_restore(kept_cluster, tmp_path, "--json")

    assert result.code == USAGE_ERROR, result
    assert "stringData" in result.stdout
    assert str(PIN) not in result.stdout + result.stderr


def unlisted_resources(cluster):
    cluster.client.discovery.forget()
    _, unlisted = backup.inventory(cluster)
    return set(unlisted)


@pytest.fixture
def unavailable_aggregated_apis(vault):
    groups = ("deeds.example.com", "custom.metrics.k8s.io")
    api_services = vault.resource("apiregistration.k8s.io/v1", "APIService")
    for group in groups:
        spec = {
            "group": group,
            "version": "v1",
            "service": {"name": "missing", "namespace": "default"},
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
            "insecureSkipTLSVerify": True,
        }
        api_services.create({"metadata": {"name": f"v1.{group}"}, "spec": spec})

    yield

    for group in groups:
        api_services.delete(f"v1.{group}")
    eventually(lambda: not unlisted_resources(vault), what="every API is listed", timeout=TIMEOUT)


@pytest.mark.usefixtures("unavailable_aggregated_apis")
def test_a_backup_fails_while_an_aggregated_api_is_unavailable(vault, kept_cluster, tmp_path):
    # A metrics API stores no objects, so a backup does not need it.
    eventually(
        lambda: unlisted_resources(vault) == {"*.deeds.example.com"},
        what="only the API that stores objects is reported",
        timeout=TIMEOUT,
    )

    result = run_backup(kept_cluster, tmp_path / "backup")

    assert result.code == USAGE_ERROR, result.stderr
    assert "*.deeds.example.com" in result.stderr
