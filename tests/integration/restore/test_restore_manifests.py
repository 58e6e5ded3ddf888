"""`k8sha backup manifests` and `k8sha restore manifests`, as a user runs them, on a real control plane.

The cluster is theirs alone: a backup holds whatever is there, so what other tests leave would be in it.
"""

from __future__ import annotations

import copy
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import Run, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.disaster_recovery.backup.manifests import backup, restore
from pytest_k8sha.disaster_recovery.backup.manifests.backup import Backup, Key
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.suites.restore import manifests as restore_manifests
from tests.conftest import KeptCluster, kept

ROOT = Path(__file__).parents[3]
HOOK = """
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
"""Nobody answers for it where everything is yet to come back: deeds have to be there before it."""
COMMAND_TIMEOUT = 300.0
"""Seconds for what takes one on a machine that does nothing else."""


@pytest.fixture(scope="module")
def vault(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[KeptCluster, Cluster]]:
    """A kept cluster called ``vault`` with the example's objects in it."""
    with kept(tmp_path_factory.mktemp("state"), "vault=local,nodes=1") as found:
        run = Run("r-manifests", "test", 2**31)
        cluster = Cluster(
            found.state, LocalProvider(), run=run, private=tmp_path_factory.mktemp("private")
        )
        cluster.apply(example())
        yield found, cluster


def example() -> list[dict[str, Any]]:
    """Without the finalizer, which nobody here would take away; with somebody's own kind that is called as one of the
    cluster's, and with a webhook that refuses new deeds."""
    objects = manifests.load([ROOT / "fixtures" / "restore" / "vault.yaml"])
    for one in objects:
        one["metadata"].pop("finalizers", None)
    auctions = copy.deepcopy(
        next(one for one in objects if one["kind"] == "CustomResourceDefinition")
    )
    auctions["metadata"]["name"] = "events.vault.example.com"
    auctions["spec"]["names"] = {
        "kind": "Event",
        "listKind": "EventList",
        "plural": "events",
        "singular": "event",
    }
    meta = {"name": "auction", "namespace": "vault"}
    auction = {
        "apiVersion": "vault.example.com/v1",
        "kind": "Event",
        "metadata": meta,
        "spec": {"holder": "acme"},
    }
    return [*objects, auctions, auction, yaml.safe_load(HOOK)]


def command(kept: KeptCluster, *words: str | Path) -> processes.Completed:
    env = {**os.environ, **kept.env}
    argv = [sys.executable, "-m", "pytest_k8sha.cli", *words]
    return processes.run(argv, timeout=COMMAND_TIMEOUT, env=env, cwd=ROOT, check=False)


def test_a_backup_is_made_and_used(vault: tuple[KeptCluster, Cluster], tmp_path: Path) -> None:
    """What was deleted comes back equal; nothing is restored over what is there unless told, and nothing into a
    cluster that k8sha did not make; a backup that cannot be read changes nothing."""
    kept, cluster = vault
    place = tmp_path / "backup"
    made = command(kept, "backup", "manifests", "vault", "--out", place, "--json")
    assert made.code == 0, made.stderr
    about = json.loads(made.stdout)
    assert (about["counts"]["Deed"], about["counts"]["Event"]) == (1, 1)
    assert (
        place.stat().st_mode & 0o077,
        (place / "Secret" / "vault.json").stat().st_mode & 0o077,
    ) == (0, 0)

    again = command(kept, "backup", "manifests", "vault", "--out", place)
    assert (again.code, "not empty" in again.stderr) == (2, True), again.stderr
    over = command(kept, "restore", "manifests", place, "--into", "vault")
    assert (over.code, "already holds" in over.stderr) == (2, True), over.stderr
    foreign = command(kept, "restore", "manifests", place, "--into", "context:prod")
    assert (foreign.code, "did not create" in foreign.stderr) == (2, True), foreign.stderr

    hook = example()[-1]
    cluster.resource(hook["apiVersion"], hook["kind"]).delete(hook["metadata"]["name"])
    namespaces = cluster.resource("v1", "Namespace")
    namespaces.delete("vault")
    eventually(
        lambda: namespaces.find("vault") is None,
        what="the namespace is gone",
        timeout=COMMAND_TIMEOUT,
    )
    back = command(kept, "restore", "manifests", place, "--into", "vault", "--overwrite", "--json")
    assert back.code == 0, back.stdout + back.stderr
    message = json.loads(back.stdout)
    assert message["failures"] == {}
    assert message["counts"]["restored-equal"] == len(example()) == sum(about["counts"].values())
    assert (
        cluster.resource("vault.example.com/v1", "Deed").get("main-street-1", "vault")["spec"][
            "shares"
        ]
        == 3
    )

    (place / "ConfigMap" / "vault.json").unlink()
    broken = command(kept, "restore", "manifests", place, "--into", "vault", "--overwrite")
    assert (broken.code, "is listed in metadata.json, but is missing" in broken.stderr) == (
        2,
        True,
    ), broken.stderr


def test_a_kind_that_cannot_be_served_is_refused_alone(
    vault: tuple[KeptCluster, Cluster], tmp_path: Path
) -> None:
    """A definition whose kind another one has is never served; the server says so, and what comes after it is
    restored all the same."""
    _, cluster = vault
    definition = next(one for one in example() if one["kind"] == "CustomResourceDefinition")
    definition["metadata"] = {"name": "acts.vault.example.com"}
    definition["spec"]["names"] |= {"plural": "acts", "singular": "act"}
    note = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "after", "namespace": "vault"},
    }
    given = Backup(tmp_path, {Key.of(one): one for one in (definition, note)})
    done = restore.restore(given, cluster)
    assert (done.applied, [key.name for key in done.refused]) == (1, ["acts.vault.example.com"])
    assert "already in use" in str(done.refused)
    cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").delete(
        "acts.vault.example.com"
    )


WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: vault}
spec:
  replicas: 0
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}
"""


def test_what_cannot_be_changed_is_no_mistake_of_the_backup(
    vault: tuple[KeptCluster, Cluster], tmp_path: Path
) -> None:
    """A Deployment was made anew with another selector since: the backup's is taken, by a rehearsal under another name.
    One that is wrong by itself is not."""
    _, cluster = vault
    (live,) = cluster.apply([yaml.safe_load(WEB.replace("app: web", "app: shop"))])
    for replicas, verdict in ((1, Verdict.PASSED), (-1, Verdict.FAILED)):
        held = yaml.safe_load(WEB)
        held["spec"]["replicas"] = replicas
        key, judge = Key.of(held), Judge()
        seen = restore_manifests.BackupInspection(
            tmp_path, Backup(tmp_path, {key: held}), [], {key: live}, {}
        )
        restore_manifests.accepted(judge, cluster, seen)
        assert judge.conclude()[0] is verdict, judge.findings
    assert cluster.resource("apps/v1", "Deployment").get("web", "vault")["spec"]["replicas"] == 0
    cluster.resource("apps/v1", "Deployment").delete("web", "vault")


@pytest.mark.parametrize("held", [{"pin": 83017462}, 83017462], ids=["a number", "no map"])
def test_a_refused_secret_stays_out_of_the_record(
    held: Any, vault: tuple[KeptCluster, Cluster], tmp_path: Path
) -> None:
    """The API server quotes the value that it rejects. The record names the field without the value, and so does
    `k8sha restore`, which refuses the file before it sends anything."""
    kept, cluster = vault
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "pin", "namespace": "vault"},
    }
    key, judge = Key.of(secret), Judge()
    given = {**secret, "stringData": held}
    restore_manifests.accepted(
        judge,
        cluster,
        restore_manifests.BackupInspection(tmp_path, Backup(tmp_path, {key: given}), [], {}, {}),
    )
    (finding,) = judge.findings
    assert finding.verdict is Verdict.FAILED
    assert "83017462" in finding.seen, "this server quotes nothing: the test proves nothing"
    message = Redactor().text(finding.seen)
    assert ("83017462" in message, ".stringData" in message) == (False, True), message
    (tmp_path / "pin.yaml").write_text(yaml.safe_dump(given))
    done = command(kept, "restore", "manifests", tmp_path, "--into", "vault", "--json")
    assert (done.code, "stringData" in done.stdout, "83017462" in done.stdout + done.stderr) == (
        2,
        True,
        False,
    ), done


def test_a_group_that_does_not_answer_is_no_empty_one(
    vault: tuple[KeptCluster, Cluster], tmp_path: Path
) -> None:
    """Where an aggregated API is down nobody knows what it holds: there is no backup, and the reason names it. One that
    only works figures out is no hole."""
    kept, cluster = vault
    services = cluster.resource("apiregistration.k8s.io/v1", "APIService")
    for group in ("deeds.example.com", "custom.metrics.k8s.io"):
        there = {"name": "nobody", "namespace": "default"}
        spec = {
            "group": group,
            "version": "v1",
            "service": there,
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
        }
        services.create(
            {"metadata": {"name": f"v1.{group}"}, "spec": {**spec, "insecureSkipTLSVerify": True}}
        )

    def unlisted() -> set[str]:
        cluster.client.discovery.forget()
        return set(backup.inventory(cluster)[1])

    eventually(
        lambda: unlisted() == {"*.deeds.example.com"},
        what="the hole is seen",
        timeout=COMMAND_TIMEOUT,
    )
    made = command(kept, "backup", "manifests", "vault", "--out", tmp_path / "backup")
    assert (made.code, "*.deeds.example.com" in made.stderr) == (2, True), made.stderr
    for group in ("deeds.example.com", "custom.metrics.k8s.io"):
        services.delete(f"v1.{group}")
    eventually(lambda: not unlisted(), what="the hole is closed", timeout=COMMAND_TIMEOUT)
