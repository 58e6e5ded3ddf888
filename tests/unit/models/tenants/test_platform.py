"""One definition of the platform's namespaces gives the teams and the tenants, and no tenant escapes through it."""

from __future__ import annotations

import json
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import SUITES
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.models.tenants.discovery import proposal, team_labels
from pytest_k8sha.models.tenants.discovery.platform_evidence import platform_of
from pytest_k8sha.models.workloads.inventory import is_judged
from tests.third_party import data
from tests.unit.tenant_objects import binding, capsule, namespace, rancher
from tests.unit.uncached import uncached

CHART = {"app.kubernetes.io/name": "chart"}
OUR_ROLE = permissions.cluster_role("observe", permissions.rules(list(SUITES.values())))


def owners(
    *objects: Object, keys: Sequence[str] = (), forbidden: str = ""
) -> tuple[dict[str, str], set[str]]:
    """The team of each namespace, and the namespaces of the inferred tenants."""

    def resource(_: str, kind: str) -> Any:
        def listed(_: str = "") -> list[Object]:
            if kind == forbidden:
                raise ApiError(403, method="GET", path=kind)
            return [obj for obj in (namespace("kube-system"), *objects) if obj.get("kind") == kind]

        return SimpleNamespace(list=listed)

    cluster = uncached(SimpleNamespace(resource=resource))
    teams = team_labels.assign(
        resource("v1", "Namespace").list(), {}, keys, platform=platform_of(cluster, keys)
    )
    tenants = proposal.read(cluster, platform=teams.platform).tenants
    assert keys or tenants == proposal.read(cluster).tenants
    return teams.namespaces, {name for tenant in tenants for name in tenant.namespaces}


def workload(space: str, account: str = "default") -> Object:
    spec = {"template": {"spec": {"serviceAccountName": account}}}
    return {"kind": "Deployment", "metadata": {"name": account, "namespace": space}, "spec": spec}


def cluster_binding(role: str, *accounts: str, labels: dict[str, str] | None = None) -> Object:
    obj = binding("", role, *(f"ServiceAccount {account}" for account in accounts), labels=labels)
    del obj["metadata"]["namespace"]
    return obj | {"kind": "ClusterRoleBinding"}


def test_the_cluster_of_public_charts() -> None:
    teams, tenants = owners(
        *map(json.loads, data("clusters/public-charts.jsonl").read_text().splitlines())
    )
    assert tenants == {"data", "payments", "shop"}
    assert {name: team for name, team in teams.items() if team != "platform"} == {
        "default": "unassigned",
        **{name: name for name in tenants},
    }


@pytest.mark.parametrize(
    "name",
    [
        "traefik",
        "kyverno",
        "loki",
        "longhorn-system",
        "keda",
        "cnpg-system",
        "flux-system",
        "observability",
    ],
)
def test_an_add_on_is_known_by_its_name_unless_it_has_an_owner(name: str) -> None:
    teams, tenants = owners(namespace(name))
    assert (teams[name], tenants) == ("platform", set())
    assert owners(namespace(name, {"team": "red"}))[0][name] == "red"


def test_labels_decide_in_both_directions() -> None:
    objects = (
        namespace("tools", {"team": "platform"}),
        namespace("loki", {"owner": "ann"}),
        namespace("vault", {"a": "b"}),
    )
    teams, tenants = owners(*objects, binding("tools", "admin", "Group operators"))
    assert (teams["tools"], teams["loki"], tenants) == ("platform", "ann", {"loki"})
    teams, tenants = owners(*objects, keys=["a"])
    assert (teams["vault"], "vault" in tenants) == ("b", True)


@pytest.mark.parametrize(
    ("further", "is_add_on"),
    [
        ([cluster_binding("reloader", "x:app", labels=CHART)], True),
        ([cluster_binding("reloader", "x:app")], False),
        ([cluster_binding("edit", "x:app", labels=CHART)], False),
        ([cluster_binding("cluster-admin", "x:app", labels=CHART)], False),
        ([binding("x", "reloader", "ServiceAccount x:app", labels=CHART)], False),
        ([cluster_binding("reloader", "x:app", labels=CHART), workload("x")], False),
        (
            [cluster_binding("reloader", "x:app", labels=CHART), binding("x", "edit", "User ann")],
            False,
        ),
    ],
)
def test_an_unknown_add_on_is_known_by_its_cluster_wide_role(
    further: list[Object], *, is_add_on: bool
) -> None:
    teams, tenants = owners(namespace("x"), workload("x", "app"), *further)
    assert (teams["x"], tenants) == (("platform", set()) if is_add_on else ("unassigned", {"x"}))


def test_an_application_with_the_name_of_a_program_is_a_tenant() -> None:
    objects = [
        obj
        for name in ("billing-system", "cnpg-system")
        for obj in (namespace(name), workload(name, "app"))
    ]
    assert owners(*objects, cluster_binding("manager", "cnpg-system:app"))[1] == {"billing-system"}


def test_default_is_never_the_platforms_and_is_a_tenant_when_it_has_workloads() -> None:
    for objects, expected in (([], set()), ([workload("default")], {"default"})):
        teams, tenants = owners(namespace("default"), *objects)
        assert (teams["default"], tenants) == ("unassigned", expected)


def test_the_system_project_of_rancher_is_the_platform() -> None:
    assert owners(*rancher("p-1", "kube-system", "tools"))[0]["tools"] == "platform"


def test_a_tenant_cannot_label_itself_as_the_platform() -> None:
    (space,), bindings = capsule("oil", "monitoring", owner="User alice")
    space["metadata"]["labels"]["team"] = "platform"
    assert owners(space, *bindings, keys=["team"])[1] == {"monitoring"}
    assert owners(namespace("x", {"team": "platform"}), binding("x", "cluster-admin", "User ann"))[
        1
    ] == {"x"}


def test_our_own_login_is_no_tenant_and_a_tenant_with_our_role_still_is() -> None:
    grant = cluster_binding("observe", "k8sha:observer", "shop:spy")
    teams, tenants = owners(namespace("k8sha"), namespace("shop"), OUR_ROLE, grant)
    assert (teams["k8sha"], tenants) == ("platform", {"shop"})
    assert not is_judged("k8sha", ())
    assert is_judged("k8shared", ())


@pytest.mark.parametrize(
    "further",
    [
        workload("k8sha"),
        binding("k8sha", "edit", "User ann"),
        binding("shop", "observe", "ServiceAccount k8sha:ci"),
        cluster_binding("edit", "k8sha:ci"),
        cluster_binding("exec", "k8sha:observer"),
        cluster_binding("edit")
        | {"subjects": [{"kind": "Group", "name": "system:serviceaccounts:k8sha"}]},
    ],
)
def test_our_name_hides_no_other_use_of_a_namespace(further: Object) -> None:
    rule = {"apiGroups": [""], "resources": ["pods/exec"], "verbs": ["get"]}
    roles = OUR_ROLE, permissions.cluster_role("exec", [("", rule)])
    assert owners(
        namespace("k8sha"), *roles, cluster_binding("observe", "k8sha:observer"), further
    )[1] == {"k8sha"}


def test_without_the_cluster_wide_bindings_only_names_and_labels_decide() -> None:
    teams, tenants = owners(namespace("k8sha"), namespace("argocd"), forbidden="ClusterRoleBinding")
    assert (teams["argocd"], tenants) == ("platform", {"k8sha"})
