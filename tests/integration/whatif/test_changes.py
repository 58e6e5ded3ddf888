"""`--change` reports nothing for the deployed manifests, and finds each harmful change without touching the source."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.cli.checks.whatif import MARKDOWN
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results import load
from pytest_k8sha.whatif.change import manifests
from tests import detection
from tests.integration.setups.conftest import lab  # noqa: F401

FOLDER = Path(__file__).parents[3] / "fixtures" / "mutants"
MUTANTS = [mutant for mutant in mutants.load([FOLDER]).values() if mutant.suite == "changes"]


def deployment(namespace, name, replicas, container=(), **spec):
    selector = {"matchLabels": {"app": name}}
    app = {"name": "app", "image": "app:1", "ports": [{"name": "http", "containerPort": 8080}]}
    app |= {
        "env": [{"name": "MODE", "value": "canary-in-a-variable"}],
        "args": ["--mode=fast"],
        **dict(container),
    }
    spread = {
        "maxSkew": 1,
        "topologyKey": ZONE,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector,
    }
    spec |= {
        "containers": [app],
        "topologySpreadConstraints": [{**spread, "nodeTaintsPolicy": "Honor"}],
    }
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"replicas": replicas, "selector": selector, "template": template},
    }


def job(name):
    spec = {"restartPolicy": "Never", "containers": [{"name": "app", "image": "app:1"}]}
    metadata = {"name": name, "namespace": "shop"}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": metadata,
        "spec": {"suspend": True, "template": {"spec": spec}},
    }


@pytest.fixture(scope="module")
def source(lab):  # noqa: F811
    return lab


@pytest.fixture(scope="module")
def deployed(source):
    node = {HOSTNAME: labels_of(source.cluster.resource("v1", "Node").list()[0])[HOSTNAME]}
    port = {"ports": [{"containerPort": 80, "hostPort": 80}]}
    login = {
        "env": [
            {"name": "LOGIN", "valueFrom": {"secretKeyRef": {"name": "login", "key": "password"}}}
        ]
    }
    objects = [
        *manifests.load(Path(__file__).with_name("changes.yaml")),
        deployment("shop", "checkout", 3),
        deployment("shop", "agent", 1, port | login, nodeSelector=node),
        deployment("shop", "successor", 0, port, nodeSelector=node),
        deployment("logs", "ingester", 3),
        deployment("logs", "reader", 1),
        deployment("legacy", "old", 1),
        *map(job, ("forced", "plain")),
    ]
    source.cluster.apply(objects)
    deployments = source.cluster.resource("apps/v1", "Deployment")
    eventually(
        lambda: sum(obj["status"].get("readyReplicas", 0) for obj in deployments.list()) == 9,
        timeout=180,
    )
    return objects


def rehearse(source, folder, provider="context", arguments=(), env=(), **options):
    """The results by check id. Each option is a list of manifests."""
    command = [
        "whatif",
        *(["--cluster", f"x={provider}:lab"] if provider else []),
        "--out",
        folder / "out",
        *arguments,
    ]
    for name, objects in options.items():
        (folder / f"{name}.yaml").write_text(yaml.safe_dump_all(objects))
        command += [f"--{name}", folder / f"{name}.yaml"]
    done = source.home.run(*command, KUBECONFIG=str(source.kubeconfig), **dict(env))
    texts = [
        done.stdout,
        done.stderr,
        *(path.read_text() for path in (folder / "out").rglob("*") if path.is_file()),
    ]
    assert not any("canary-in-" in text for text in texts)
    (folder / "terminal.txt").write_text(done.stdout + done.stderr)
    return {result.name: result for result in load([folder / "out" / "record.jsonl"]).results}


def findings(result, verdict="failed"):
    return {finding.subject for finding in result.findings if str(finding.verdict) == verdict}


def patched(objects, *changes):
    return mutants.Mutant(title="", checks=["AVL-CHG-001"], patch=list(changes)).changed(objects)


@pytest.mark.parametrize("provider", ["context", "twin"])
def test_the_deployed_manifests_have_no_effect(source, deployed, tmp_path, provider):
    autoscaled = {"kind": "Deployment", "name": "ingester", "patch": {"spec": {"replicas": 1}}}
    results = rehearse(source, tmp_path, provider, change=patched(deployed, autoscaled))
    assert [str(result.verdict) for result in results.values()] == ["passed"] * 6
    rows = [row for result in results.values() for row in result.tables.get("change effects", ())]
    assert [row["subject"] for row in rows if row["verdict"] == "passed"] == ["pruning"]


def test_each_mutant_fails_and_the_source_is_unchanged(source, deployed, tmp_path):
    objects, pods = deployed, source.cluster.resource("v1", "Pod").list()
    for mutant in MUTANTS:
        objects = mutant.changed(objects)
    results = rehearse(source, tmp_path, change=objects)
    for mutant in MUTANTS:
        detection.assert_detected(mutant, results)
    (lost,) = (
        finding
        for finding in results["AVL-CHG-005"].findings
        if finding.code == "connection-lost:logs"
    )
    assert all(value in lost.seen for value in ("logs/reader", "TCP 8080"))
    assert list(map(name_of, source.cluster.resource("v1", "Pod").list())) == list(
        map(name_of, pods)
    )


def test_a_base_limits_pruning_and_harmless_rollouts_pass(source, deployed, tmp_path):
    base = patched(
        deployed,
        {"kind": "Service", "delete": True},
        {"kind": "Deployment", "name": "old", "delete": True},
    )
    variable = {
        "op": "replace",
        "path": "/spec/template/spec/containers/0/env/0/value",
        "value": "canary-in-a-change",
    }
    change = patched(
        base,
        {"kind": "Namespace", "name": "legacy", "delete": True},
        {"kind": "Deployment", "name": "reader", "steps": [variable]},
        {"kind": "StatefulSet", "patch": {"spec": {"replicas": 1}}},
        {"kind": "Queue", "patch": {"spec": {"engine": "quorum"}}},
    )
    results = rehearse(source, tmp_path, change=change, base=base)
    comment = (tmp_path / "out" / MARKDOWN).read_text()
    assert "environment variable MODE of container app" in comment
    assert findings(results["AVL-CHG-001"], "inconclusive") == {"Queue logs/jobs"}
    assert findings(results["AVL-CHG-003"]) == {"Namespace legacy", "Deployment legacy/old"}
    assert [str(results[f"AVL-CHG-00{number}"].verdict) for number in (2, 4, 5)] == ["passed"] * 3
    assert findings(results["AVL-CHG-006"]) == {"StatefulSet shop/db"}, (
        "its new volume is in one zone"
    )


def test_a_change_needs_one_control_plane_and_a_snapshot_gives_the_same_results(
    source, deployed, tmp_path
):
    """The API server still validates a changed custom resource, although other schemas are left out."""
    log, etcd = (
        tmp_path / "starts",
        Finder(Settings.from_environment(), DEFAULT_KUBERNETES).look("etcd").path,
    )
    (tmp_path / "etcd").write_text(
        f'#!/bin/sh\n[ "$1" = --version ] || echo >> {log}\nexec {etcd} "$@"\n'
    )
    (tmp_path / "etcd").chmod(0o755)
    change = patched(
        deployed,
        {"kind": "StatefulSet", "patch": {"spec": {"replicas": 1}}},
        {"kind": "Queue", "patch": {"spec": {"engine": 1}}},
    )
    live = rehearse(
        source, tmp_path, env={"K8SHA_BIN_DIR": str(tmp_path)}, change=change, base=deployed
    )
    assert log.read_text().count("\n") == 1
    file = tmp_path / "x.jsonl"
    source.home.run(
        "snapshot", "--cluster", "x=context:lab", file, KUBECONFIG=str(source.kubeconfig)
    )
    saved = rehearse(
        source,
        tmp_path,
        None,
        [f"--snapshot={file}"],
        env={"K8SHA_BIN_DIR": str(tmp_path)},
        change=change,
        base=deployed,
    )
    assert log.read_text().count("\n") == 2

    for results in (live, saved):
        changed = {row["subject"] for row in results["AVL-CHG-001"].tables["changed fields"]}
        assert changed == {"StatefulSet shop/db", "Queue logs/jobs"}
        assert findings(results["AVL-CHG-001"]) == {"Queue logs/jobs"}
        assert findings(results["AVL-CHG-006"]) == {"StatefulSet shop/db"}


def test_a_forced_object_is_recreated_and_fails_only_if_that_loses_pods_or_data(
    source, deployed, tmp_path
):
    force = {"metadata": {"annotations": {"kustomize.toolkit.fluxcd.io/force": "enabled"}}}
    selector = {
        "selector": {"matchLabels": {"tier": "a"}},
        "template": {"metadata": {"labels": {"tier": "a"}}},
    }
    change = patched(
        deployed,
        {
            "kind": "Job",
            "steps": [
                {
                    "op": "replace",
                    "path": "/spec/template/spec/containers/0/image",
                    "value": "app:2",
                }
            ],
        },
        {"kind": "Secret", "name": "registry", "patch": {"metadata": {"labels": {"team": "a"}}}},
        {"kind": "Job", "name": "forced", "patch": force},
        {"kind": "Deployment", "name": "reader", "patch": force | {"spec": selector}},
        {"kind": "PersistentVolumeClaim", "patch": force | {"spec": {"storageClassName": "zonal"}}},
        {"kind": "Deployment", "name": "ingester", "patch": {"spec": {"replicas": None}}},
    )
    # Never empty.
    for kind, key in (("dockerconfigjson", ".dockerconfigjson"), ("ssh-auth", "ssh-privatekey")):
        content = {"type": f"kubernetes.io/{kind}", "stringData": {key: '{"canary-in-a-key": 1}'}}
        change.append(
            {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": kind, "namespace": "shop"},
                **content,
            }
        )
    results = rehearse(
        source, tmp_path, arguments=["--skip=AVL-CHG-006"], change=change, base=deployed
    )
    assert findings(results["AVL-CHG-001"]) == {"Job shop/plain"}
    assert findings(results["AVL-CHG-001"], "inconclusive") == {"Deployment logs/ingester"}, (
        "it may drop to 1 replica"
    )
    assert findings(results["AVL-CHG-003"]) == {
        "Deployment logs/reader",
        "PersistentVolumeClaim logs/chunks",
    }
    assert str(results["AVL-CHG-004"].verdict) == "passed"
