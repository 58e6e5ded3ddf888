"""The same cluster gives the same findings in every run, and closing access announces nothing."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results import load
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.problems import problems
from tests.conftest import kept
from tests.integration.helpers.commands import Home
from tests.integration.setups.helpers.lab import Lab
from tests.third_party import data

RBAC = "rbac.authorization.k8s.io/v1"
OVERLAP = Path(__file__).parents[2] / "unit" / "compat" / "stored" / "overlap"
ACCESS_CHECKS = (
    "TEN-ACC-001",
    "TEN-ACC-008",
    "TEN-ACC-010",
    "TEN-ACC-011",
    "TEN-VIS-001",
    "TEN-NET-015",
)
TENANTS = ("acme", "globex", "initech")
MUTANTS = (
    *(
        "view-everywhere",
        "account-reads-neighbour",
        "all-accounts-read-logs",
        "default-account-neighbour",
    ),
    *(
        "default-account-views",
        "foreign-member",
        "group-lists-secrets",
        "group-watches-secrets",
        "impersonate-users",
    ),
    *(
        "nodes-proxy",
        "platform-secret",
        "viewer-star",
        "viewer-lists-secrets",
        "namespaces-guessed",
        "open-database",
    ),
    *(
        "events-of-neighbour",
        "class-names-tenant",
        "quota-deleted",
        "quota-no-objects",
        "pss-warn-only",
    ),
)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    base = tmp_path_factory.mktemp("repeatable")
    with kept(base / "kept", "lab=local") as local:
        cluster = Cluster(
            local.state, LocalProvider(), run=Run("r-lab", "test", 2**31), private=base
        )
        lab = Lab(cluster, local.kubeconfig, Home(base / "user"))
        lab.apply((OVERLAP / "objects.yaml").read_text())
        yield lab


def night(lab, store, *arguments):
    """Returns the exit code, and the baseline's findings by id with the time at which each was first seen."""
    cluster = f"prod=context:lab,tenants=existing:{OVERLAP / 'tenants.yaml'}"
    command = "nightly", *ACCESS_CHECKS, "--cluster", cluster, "--records", store, *arguments
    done = lab.home.run(*command, KUBECONFIG=str(lab.kubeconfig))
    assert done.code in {0, 1}, done.stdout + done.stderr
    findings = json.loads((store / "baseline.json").read_text())["clusters"]["prod"]["findings"]
    return done.code, {finding["id"]: finding["since"] for finding in findings}


def test_nights_with_overlapping_bindings_announce_only_more_access(lab, tmp_path):
    """Three nights on an unchanged cluster, one after the broader bindings were deleted, and one after one returned."""
    code, first = night(lab, tmp_path)
    assert code == 1
    assert len(first) >= 10
    assert [night(lab, tmp_path) for _ in range(2)] == [(0, first)] * 2
    bindings = lab.cluster.resource(RBAC, "RoleBinding")
    for name in ("reports-edit", "analysts-edit"):
        bindings.delete(name, "billing")
    code, fewer = night(lab, tmp_path)
    assert code == 0
    assert set(fewer.values()) <= set(first.values())
    assert len(fewer) < len(first)
    lab.apply((OVERLAP / "objects.yaml").read_text())
    assert night(lab, tmp_path)[0] == 1


@pytest.mark.parametrize("commit", ["04b5516", "baba65ff", "bfd37659", "89964010"])
def test_what_earlier_releases_stored_for_overlapping_bindings_still_applies(lab, tmp_path, commit):
    """The baseline has every finding, and the exceptions accept every finding."""
    from pytest_k8sha.nightly.baseline import Baseline, changes
    from pytest_k8sha.results import exceptions
    from tests.unit.compat.upgrade import unpack

    stored = Baseline.model_validate_json(
        unpack(f"baseline-{commit}.json", tmp_path, OVERLAP).read_text()
    ).of("prod")
    checks = sorted({finding.check for finding in stored.findings})
    cluster = f"prod=context:lab,tenants=existing:{OVERLAP / 'tenants.yaml'}"
    lab.home.run(
        "run",
        *checks,
        "--cluster",
        cluster,
        "--out",
        tmp_path / "out",
        KUBECONFIG=str(lab.kubeconfig),
    )
    model = load([tmp_path / "out" / "record.jsonl"])
    changed = changes(model, stored.model_copy(update={"uid": ""}), "tonight")
    assert (changed.new, changed.resolved) == ([], [])
    assert len(changed.unchanged) >= 10
    rules = exceptions.read(unpack(f"exceptions-{commit}.yaml", tmp_path, OVERLAP))
    assert (
        exceptions.apply(model, [rule.model_copy(update={"uid": ""}) for rule in rules]).unused
        == []
    )
    assert [offender for offender in offenders(model) if not offender.accepted] == []


def identities(record):
    model = load([record])
    return {
        "verdicts": [(result.name, str(result.verdict)) for result in model.results],
        "findings": [
            (o.check, o.id, o.name, o.code, o.namespace, o.team, o.remedy) for o in offenders(model)
        ],
        "problems": [
            (p.id, p.title, p.severity, [finding.id for finding in p.findings])
            for p in problems(model)
        ],
    }


def repeated_runs(home, cluster, count, *options, **env):
    """Runs all read-only checks ``count`` times, each with its own hash seed. Asserts that the results are equal, and
    returns them. The first run gets the lists in the server's order."""
    runs = []
    for seed in range(1, count + 1):
        out, log = home.work / f"out-{seed}", home.work / f"shuffled-{seed}"
        plugin = (
            {"PYTEST_PLUGINS": "tests.integration.safety.helpers.shuffled_lists"} if runs else {}
        )
        variables = {"PYTHONHASHSEED": str(seed), "SHUFFLE_LOG": str(log), **plugin, **env}
        done = home.run(
            "run", "--impact", "observe", "--cluster", cluster, "--out", out, *options, **variables
        )
        assert done.code == 1, done.stdout + done.stderr
        assert not runs or "/api/v1/pods" in log.read_text().split()
        runs.append(identities(out / "record.jsonl"))
    first = runs[0]
    for other in runs[1:]:
        for key, expected in first.items():
            assert [entry for entry in other[key] if entry not in expected] == []
            is_equal = other[key] == expected
            assert is_equal, f"the {key} differ in number or order"
    failing = {finding[0] for finding in first["findings"]}
    print(  # noqa: T201 - the figures, shown by pytest -s
        f"{count} runs of {len(first['verdicts'])} checks: {len(first['findings'])} findings of {len(failing)} checks"
    )
    return first["findings"], failing


def broken(objects, selected, values):
    for mutant in selected:
        with suppress(ValueError):  # another mutant has removed what this one changes
            objects = mutant.changed(objects)
    by_name = {
        (o["kind"], o["metadata"].get("namespace"), o["metadata"]["name"]): o
        for o in manifests.fill(objects, values)
    }
    return manifests.in_order(by_name.values())


def test_all_read_only_checks_repeat_on_a_cluster_with_many_faults(lab, tmp_path):
    """Three tenants with twenty mutants each, and the workloads of the handbook."""
    every, template = mutants.built_in(), bundled("fixtures", "tenants", "good")
    files = [file for file in sorted(template.glob("*.yaml")) if file.name != "tenant.yaml"]
    objects, mapping = [], yaml.safe_load((OVERLAP / "tenants.yaml").read_text())
    for tenant, neighbour in zip(TENANTS, (*TENANTS[1:], TENANTS[0]), strict=True):
        values = {"tenant": tenant, "neighbour": neighbour}
        objects += broken(
            manifests.load(files, values), [every[f"tenancy/{name}"] for name in MUTANTS], values
        )
        description = manifests.fill(yaml.safe_load((template / "tenant.yaml").read_text()), values)
        mapping["tenants"].append({"name": tenant, **description})
    for obj in manifests.in_order(objects):
        lab.cluster.apply([obj])
    for file in (
        bundled("fixtures", "workloads", "handbook.yaml"),
        OVERLAP.parent / "upgrade" / "objects.yaml",
    ):
        # The pod of shop/queue stays Pending, which fails AVL-RUN-001 only once it is no longer new.
        listed = filter(None, yaml.safe_load_all(file.read_text()))
        lab.cluster.apply(
            [
                obj
                for obj in listed
                if (obj["kind"], obj["metadata"]["name"]) != ("StatefulSet", "queue")
            ]
        )
    for name in ("web", "orders", "gate"):
        lab.cluster.wait(f"deployment/{name}", namespace="shop")
    autoscalers = lab.cluster.resource("autoscaling/v2", "HorizontalPodAutoscaler")
    eventually(
        lambda: all(autoscaler["status"].get("conditions") for autoscaler in autoscalers.list()),
        what="the controller has reconciled each autoscaler",
        timeout=90,
    )
    (tmp_path / "tenants.yaml").write_text(yaml.safe_dump(mapping))
    cluster = f"prod=context:lab,tenants=existing:{tmp_path / 'tenants.yaml'}"
    # On a new cluster, a symptom can reach the end of its grace period between two runs.
    skip = "--skip=AVL-RUN-002,AVL-RUN-003"
    findings, failing = repeated_runs(lab.home, cluster, 3, skip, KUBECONFIG=str(lab.kubeconfig))
    assert len(failing) >= 30
    assert len(findings) >= 300


def test_all_read_only_checks_repeat_on_public_charts(tmp_path):
    """The snapshot has the charts of nine projects."""
    snapshot, home = data("clusters/public-charts.jsonl"), Home(tmp_path / "user")
    cluster = f"prod=twin,snapshot={snapshot}"
    with kept(home.state, cluster):
        findings, failing = repeated_runs(home, cluster, 2)
    assert len(failing) >= 15
    assert len(findings) >= 100
