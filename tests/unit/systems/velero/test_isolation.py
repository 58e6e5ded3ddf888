"""The pods of a test restore cannot connect to production, and the result claims no more than was observed."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from pydantic import ValidationError

from pytest_k8sha.clusters.cleanup import undo_names
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import LABEL_RUN, ObjectRef, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups import real_restores
from pytest_k8sha.experiments.backups.isolation import enforcement, namespaces, policies
from pytest_k8sha.experiments.backups.restore import driver
from pytest_k8sha.experiments.undo_handlers import WAYS
from pytest_k8sha.models.network import policy
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome, ProbeResult
from pytest_k8sha.models.network.endpoints import Address, Namespace, Pod
from pytest_k8sha.models.network.evaluate import Evaluator
from pytest_k8sha.systems.velero import trial_restore, volumes
from tests.unit.addon_clusters import network_policy, resource
from tests.unit.velero_backups import CLAIM, stored, wanted

ANY_EGRESS = "{podSelector: {}, egress: [{}]}"


def pod_in(name, number=1):
    namespace = Namespace(name, {"kubernetes.io/metadata.name": name})
    return Pod(f"pod-{number}", namespace, f"10.1.0.{number}", {})


def restore(cluster, *objects, **plan):
    judge = Judge()
    backup = stored(CLAIM, *objects)
    backup.about["status"].update(cluster.status)
    trial_restore.restores(judge, cluster, backup, wanted(**plan))
    return judge


def isolation_verdict(judge):
    (finding,) = [each for each in judge.findings if each.object == namespaces.SUBJECT]
    return finding.verdict


@pytest.mark.parametrize(
    ("target", "protocol", "port", "is_allowed"),
    [
        (pod_in("copy", 2), "TCP", 5672, True),
        (pod_in("second-copy", 2), "TCP", 5672, True),
        (pod_in("kube-system", 2), "UDP", 53, True),
        (pod_in("openshift-dns", 2), "UDP", 5353, True),
        (Address("10.9.0.10", "a DNS cache"), "UDP", 53, True),
        (pod_in("shop", 2), "TCP", 5672, False),
        (pod_in("kube-system", 2), "TCP", 443, False),
        (Address("10.9.0.11", "a managed queue"), "TCP", 443, False),
    ],
)
def test_a_restored_pod_reaches_only_the_copy_and_dns(target, protocol, port, is_allowed):
    names = ["copy", "second-copy"]
    manifest = policies.manifest(names, {})
    evaluator = Evaluator([policy.of(manifest, namespace=name) for name in names])

    assert bool(evaluator.evaluate(pod_in("copy"), target, protocol, port)) is is_allowed


def test_the_policy_exists_for_as_long_as_the_pods(prod):
    judge = restore(prod)

    assert prod.events == [
        "NetworkPolicy",
        "Restore",
        "Restore deleted",
        "ResourceQuota",
        "pod deleted",
        "namespace deleted",
    ]
    assert isolation_verdict(judge) is Verdict.PASSED


@pytest.mark.parametrize("name", ["*", "sho*", "absent"])
def test_nothing_is_restored_without_a_namespace_of_the_backup(prod, name):
    with pytest.raises(Inconclusive):
        restore(prod, namespaces=[name])

    assert prod.created == {}


def test_velero_gets_no_pattern_of_namespaces(prod):
    judge = restore(prod, namespaces=["shop", "team-*"])

    assert prod.restore_spec["includedNamespaces"] == ["shop"]
    assert any(finding.is_inconclusive for finding in judge.findings)


def test_recover_stops_the_pods_only_in_the_namespaces_of_its_run(prod):
    prod.run = SimpleNamespace(id="killed")
    prod.objects = [resource("Pod", "copy/worker"), resource("Pod", "not-ours/worker")]
    owned = {f"{LABEL_RUN}=killed": [resource("Namespace", "copy")]}
    namespace_list = SimpleNamespace(list=lambda labels: owned[labels])
    other_kinds = prod.resource
    prod.resource = lambda version, kind: (
        namespace_list if kind == "Namespace" else other_kinds(version, kind)
    )

    WAYS[undo_names.RESTORED_PODS](prod, {"namespaces": ["copy", "not-ours"]})

    assert prod.events == ["ResourceQuota", "pod deleted"]
    assert prod.objects == [resource("Pod", "not-ours/worker")]


@pytest.mark.parametrize(
    "kind",
    [
        "NetworkPolicy.networking.k8s.io",
        "CiliumNetworkPolicy.cilium.io",
        "NetworkPolicy.crd.projectcalico.org",
    ],
)
def test_the_policies_of_the_backup_are_not_restored(prod, kind):
    original = resource(kind, "shop/open", ANY_EGRESS)
    prod.objects.append(original)

    restore(prod, original)

    assert prod.restore_spec["excludedResources"] == [original["kind"].lower()]


@pytest.mark.parametrize(
    "workload",
    [
        resource("Deployment.apps", "shop/a", "{template: {spec: {hostNetwork: true}}}"),
        resource("Consumer.example.com", "shop/a", "{pools: [{hostNetwork: true}]}"),
        resource("Pod", "shop/a", "{containers: [{ports: [{hostPort: 80}]}]}"),
        resource(
            "Pod",
            "shop/a",
            "{containers: [{volumeMounts: [{name: v}]}], volumes: [{name: v, nfs: {}}]}",
        ),
        resource("Pod", "shop/a", annotations={"k8s.v1.cni.cncf.io/networks": "vlan"}),
    ],
)
def test_a_pod_to_which_no_policy_applies_is_not_started(prod, workload):
    with pytest.raises(Inconclusive, match="shop/a"):
        restore(prod, workload, allowKinds=["Consumer"])

    assert prod.events == ["namespace deleted"]


def test_nothing_is_restored_if_the_policy_is_not_enforced(prod, monkeypatch):
    monkeypatch.setattr(enforcement, "blocks_egress", lambda *_: False)

    with pytest.raises(Inconclusive):
        restore(prod)

    assert "Restore" not in prod.events


def test_nothing_is_restored_if_a_generated_policy_allows_egress(prod):
    prod.objects.append(network_policy("copy", ANY_EGRESS))

    with pytest.raises(Inconclusive, match="copy/plain"):
        restore(prod)


def test_a_generated_policy_for_dns_is_harmless(prod):
    prod.objects.append(network_policy("copy", "{egress: [{ports: [{port: 53}]}]}"))

    assert isolation_verdict(restore(prod)) is Verdict.PASSED


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        (
            "CiliumClusterwideNetworkPolicy.cilium.io",
            "{endpointSelector: {}, egress: [{toEntities: [world]}]}",
        ),
        (
            "AdminNetworkPolicy.policy.networking.k8s.io",
            "{subject: {namespaces: {}}, egress: [{action: Allow, to: [{networks: [10.9.0.0/16]}]}]}",
        ),
    ],
)
def test_nothing_is_restored_under_a_cluster_wide_policy(prod, kind, spec):
    prod.objects.append(resource(kind, "open", spec))

    with pytest.raises(Inconclusive, match="open"):
        restore(prod)


def test_nothing_is_restored_without_a_probe(prod, monkeypatch):
    def cannot_start(*_):
        raise NotEvaluated("no image")

    monkeypatch.setattr(enforcement, "blocks_egress", cannot_start)

    with pytest.raises(Inconclusive, match="no image"):
        restore(prod)

    assert "Restore" not in prod.events


def probe(before, after):
    outcomes = [before]
    return enforcement.becomes_blocked(
        lambda: ProbeResult(ConnectionOutcome(outcomes[-1])), lambda: outcomes.append(after)
    )


@pytest.mark.parametrize(
    ("after", "is_blocked"), [("blocked", True), ("refused", True), ("open", False)]
)
def test_the_probe_compares_before_and_after(fake_clock, after, is_blocked):
    assert probe("open", after) is is_blocked


@pytest.mark.parametrize(("before", "after"), [("blocked", "blocked"), ("open", "not observed")])
def test_a_probe_that_does_not_work_shows_no_denial(fake_clock, before, after):
    with pytest.raises(NotEvaluated):
        probe(before, after)


@pytest.mark.parametrize("rules", [{"egress": [{"too": []}]}, {"podSelector": []}])
def test_a_misspelt_rule_is_rejected(rules):
    with pytest.raises(ValidationError):
        wanted(allow=rules)


@pytest.mark.parametrize(
    ("files", "workload", "recorded"),
    [
        (Finding.passed, Finding.passed, ["passed"]),
        (Finding.passed, Finding.inconclusive, ["inconclusive"]),
        (Finding.failed, Finding.passed, ["failed"]),
        (Finding.skipped, Finding.passed, []),
    ],
)
def test_a_claim_is_restored_if_its_files_and_pods_are(
    prod, monkeypatch, files, workload, recorded
):
    compared = files(ObjectRef("PersistentVolumeClaim", "mysql-0", "copy"), "")
    started = workload(ObjectRef("StatefulSet", "mysql", "copy"), "")
    monkeypatch.setattr(volumes, "judge_restored_files", lambda judge, *_: judge.add([compared]))
    monkeypatch.setattr(driver, "await_outcome", lambda *_, **__: [started])

    rows = restore(prod).tables.get(real_restores.TABLE, [])

    assert [row["verdict"] for row in rows] == recorded
    assert all((row["namespace"], row["name"]) == ("shop", "mysql-0") for row in rows)


@pytest.mark.parametrize(
    ("isolated", "verdict"), [(True, Verdict.INCONCLUSIVE), (False, Verdict.FAILED)]
)
def test_a_hook_may_fail_because_of_the_isolation(prod, isolated, verdict):
    prod.status["hookStatus"] = {"hooksAttempted": 1, "hooksFailed": 1}

    verdicts = {each.subject: each.verdict for each in restore(prod, isolated=isolated).findings}

    assert verdicts["hooks of the restore"] is verdict


def test_a_copy_gets_the_pod_security_level_but_no_other_label(prod):
    level = {"pod-security.kubernetes.io/enforce": "restricted"}
    original = resource("Namespace", "shop")
    original["metadata"]["labels"] = {**level, "may-reach-the-database": "true"}

    restore(prod, original)

    assert prod.created["Namespace"]["metadata"] == {"name": "copy", "labels": level}


def test_pods_that_cannot_be_stopped_are_reported(prod, monkeypatch):
    monkeypatch.setattr(prod, "delete_pod", lambda: None)

    findings = [each for each in restore(prod).findings if each.object == namespaces.SUBJECT]

    assert any(finding.is_inconclusive for finding in findings)
    assert prod.events[-1] == "namespace deleted"
