"""`k8sha tenants find`: tenants proposed from the objects of a cluster, with reasons, and what a mapping misses."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner, Result

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import LABEL_RUN, Impact, Run
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.models.tenants.discovery import mapping, unmapped
from pytest_k8sha.models.tenants.discovery.bound_personas import persona_role
from pytest_k8sha.models.tenants.discovery.proposal import (
    Missed,
    Proposal,
    ProposedTenant,
    as_yaml,
    propose,
)
from tests.beside import served
from tests.unit.tenant_objects import binding, capsule, hnc, namespace, rancher, rancher_binding

RBAC = "rbac.authorization.k8s.io"
SYSTEM = [namespace(name) for name in ("kube-system", "kube-public", "kube-node-lease", "default")]


def spaces(proposal: Proposal) -> dict[str, tuple[str, ...]]:
    return {tenant.name: tenant.namespaces for tenant in proposal.tenants}


def only(proposal: Proposal) -> ProposedTenant:
    (tenant,) = proposal.tenants
    return tenant


def read(text: str, folder: Path) -> mapping.MappingFile:
    path = folder / "tenants.yaml"
    path.write_text(text)
    return mapping.read_file(path)


def test_a_tenant_of_capsule_has_its_owner_as_admin() -> None:
    """The owner reference names the tenant. Its users make namespaces, so that this is not promised."""
    objects, bindings = capsule("oil", "oil-production", "oil-development", owner="User alice")
    tenant = only(propose([*SYSTEM, namespace("capsule-system"), *objects], bindings))
    assert (tenant.name, tenant.namespaces) == ("oil", ("oil-production", "oil-development"))
    assert tenant.as_dict()["personas"] == {"admin": {"user": "alice"}}
    assert "namespaces" not in tenant.as_dict()["promises"]
    assert tenant.reason == "Capsule's Tenant oil"


def test_a_tree_of_hnc_is_a_tenant_with_its_root_first() -> None:
    """Each namespace below the root belongs to it, however deep; a root without children is no tree."""
    objects = hnc({"acme": "", "acme-dev": "acme", "a-feature": "acme-dev", "lone": ""})
    proposal = propose([*SYSTEM, *objects], [binding("lone", "edit", "User lisa")])
    assert spaces(proposal) == {"acme": ("acme", "a-feature", "acme-dev"), "lone": ("lone",)}
    assert [tenant.system for tenant in proposal.tenants] == ["HNC", ""]


def test_a_project_of_rancher_is_a_tenant_and_its_system_project_is_none() -> None:
    """The project of kube-system is the platform's, with each namespace in it."""
    system = rancher("p-4qhhq", "kube-system", "cattle-system", "tools")
    default = rancher("p-9ltdd", "default")
    shop = rancher("p-x7c2m", "shop-web", "shop-data")
    bindings = [
        rancher_binding("shop-web", "project-owner", "u-b4qkhsnliz"),
        rancher_binding("shop-web", "read-only", "u-7"),
    ]
    proposal = propose([*system, *default, *shop], bindings)
    tenant = only(proposal)
    assert (tenant.name, tenant.namespaces) == ("p-x7c2m", ("shop-data", "shop-web"))
    assert tenant.as_dict()["personas"] == {
        "admin": {"user": "u-b4qkhsnliz"},
        "viewer": {"user": "u-7"},
    }
    assert set(proposal.platform) == {"kube-system", "cattle-system", "tools", "default"}


def test_a_label_of_ones_own_names_the_tenant() -> None:
    """The most frequent key that ends in a word such as team counts, unless another one is named."""
    objects = [
        namespace("web", {"example.com/team": "Shop_Front", "cost": "1"}),
        namespace("data", {"example.com/team": "Shop_Front", "cost": "2"}),
        namespace("bills", {"example.com/team": "finance", "owner": "fred", "cost": "2"}),
    ]
    assert spaces(propose([*SYSTEM, *objects], [])) == {
        "shop-front": ("data", "web"),
        "finance": ("bills",),
    }
    assert spaces(propose([*SYSTEM, *objects], [], "cost")) == {
        "t-1": ("web",),
        "t-2": ("bills", "data"),
    }


def test_namespaces_with_the_same_users_are_one_tenant() -> None:
    """Without labels the bindings decide. A group that is bound in every tenant is no reason and no persona."""
    names = {"acme-prod": "acme-devs", "acme-test": "acme-devs", "globex": "globex-devs"}
    bindings = [
        binding(name, "edit", f"Group {group}", "Group operators") for name, group in names.items()
    ]
    proposal = propose([*SYSTEM, *map(namespace, names)], bindings)
    assert spaces(proposal) == {"acme": ("acme-prod", "acme-test"), "globex": ("globex",)}
    acme = proposal.tenants[0]
    assert acme.as_dict()["personas"] == {
        "developer": {"user": "member-of-acme-devs", "groups": ["acme-devs"]}
    }
    assert acme.shared == ("Group operators",)


def test_subjects_with_the_same_roles_share_a_persona() -> None:
    """The others are members. Different roles are different personas, also where their names mean the same."""
    bindings = [
        binding("web", "edit", "User ann", "User bob", "User cid"),
        binding("web", "deployer", "User cid"),
    ]
    tenant = only(propose([*SYSTEM, namespace("web", {"team": "shop"})], bindings))
    data = tenant.as_dict()
    assert data["personas"] == {"developer": {"user": "ann"}, "developer-2": {"user": "cid"}}
    assert data["expects"] == {"members": ["bob"]}


def test_a_tenant_without_users_acts_as_its_pods_account() -> None:
    """Service accounts and identities of Kubernetes are no members of the tenant."""
    bindings = [
        binding("web", "edit", "ServiceAccount argocd:deployer", "Group system:serviceaccounts:web")
    ]
    assert only(propose([*SYSTEM, namespace("web")], bindings)).as_dict()["personas"] == {
        "workload": {"serviceAccount": "default"}
    }


def test_namespaces_that_end_and_those_of_a_run_are_left_out() -> None:
    """Neither is a tenant's, nor the platform's."""
    ending = namespace("old", deletionTimestamp="2026-12-24T20:00:00Z")
    proposal = propose(
        [
            ending,
            namespace("k8sha-x", {LABEL_RUN: "r1"}),
            namespace("web"),
            namespace("monitoring"),
        ],
        [],
    )
    assert spaces(proposal) == {"web": ("web",)}
    assert proposal.platform == {"monitoring": "by its name"}


def test_the_name_of_a_program_counts_where_no_user_is_bound() -> None:
    """A team may call its namespace like an operator's, and is not lost."""
    names = ("redis-operator", "olm-system", "billing-system")
    proposal = propose([*map(namespace, names)], [binding("billing-system", "edit", "User ann")])
    assert spaces(proposal) == {"billing-system": ("billing-system",)}
    assert proposal.platform == {"olm-system": "by its name", "redis-operator": "by its name"}


@pytest.mark.parametrize(
    ("names", "role"),
    [
        ({"view", "admin"}, "admin"),
        ({"project-member-aggregator"}, "developer"),
        ({"read-only-aggregator"}, "viewer"),
        ({"Log.Shipper"}, "log-shipper"),
    ],
)
def test_the_role_of_a_persona_is_that_of_its_strongest_clusterrole(
    names: set[str], role: str
) -> None:
    """A name that means no known role is the role."""
    assert persona_role(names) == role


def test_the_proposal_is_a_mapping_file(tmp_path: Path) -> None:
    """It reads without a mistake, and says the same as the proposal; no name of a user ends a comment."""
    objects, bindings = capsule("oil", "oil", "oil-dev", owner="Group oil: [admins]")
    strange = "eve\n- name: x\u2028\x07 #"
    objects += [
        namespace("web", {"team": "yes", "pod-security.kubernetes.io/enforce": "restricted"})
    ]
    bindings += [
        binding("web", "view", f"User {strange}", "User zoe", "User 1e3"),
        binding("web", "null", "Group on"),
    ]
    bindings += [binding(name, "edit", "Group on-call") for name in ("web", "oil")]
    proposal = propose([*SYSTEM, *objects], bindings)
    file = read(as_yaml(proposal, "prod"), tmp_path)
    assert [tenant.name for tenant in file.tenants] == ["oil", "yes"]
    for tenant, entry in zip(proposal.tenants, file.tenants, strict=True):
        assert mapping.Mapped.model_validate(tenant.as_dict()) == entry
    assert {who.user for who in file.tenants[1].personas.values()} >= {"1e3"}
    assert file.tenants[1].expects
    assert file.tenants[1].expects.pod_security == "restricted"
    assert file.platform == sorted(space["metadata"]["name"] for space in SYSTEM)
    assert not proposal.missed(file)
    assert not proposal.absent(file)


def test_a_later_look_names_what_the_mapping_misses(tmp_path: Path) -> None:
    """A namespace of a mapped tenant, a new tenant, one that only its name makes the platform's, and one that is
    gone."""
    before = [namespace("web", {"team": "shop"}), namespace("old", {"team": "shop"})]
    text = as_yaml(propose([*SYSTEM, *before], []), "prod") + "\n- ci-*\n"
    after = [
        namespace("web", {"team": "shop"}),
        namespace("data", {"team": "shop"}),
        namespace("bills", {"team": "bank"}),
    ]
    after += [namespace("ci-7"), namespace("velero")]
    file, proposal = read(text, tmp_path), propose([*SYSTEM, *after], [])
    assert proposal.missed(file) == [
        Missed("bills", "label team=bank"),
        Missed("data", "label team=shop", "shop"),
        Missed("velero", "assigned to the platform by its name", platform=True),
    ]
    assert proposal.absent(file) == ["old"]


def test_a_pattern_that_no_namespace_can_have_is_a_mistake(tmp_path: Path) -> None:
    """It is reported with its line."""
    tenant = "tenants:\n- {name: a, namespaces: [a], personas: {admin: {user: a}}}\n"
    with pytest.raises(
        FileProblems, match=r"tenants.yaml:3: platform: 'Ops_\*': a lower-case DNS label"
    ):
        read(f"{tenant}platform:\n- ci-*\n- Ops_*\n", tmp_path)


API = {
    "groups": [
        {"name": RBAC, "versions": [{"version": "v1"}], "preferredVersion": {"version": "v1"}}
    ]
}


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, Any]]:
    """A kubeconfig with the context `prod`, and the lists that its server returns by path; it forbids the rest."""

    def resource(name: str, kind: str, *, namespaced: bool) -> dict[str, Any]:
        return {
            "resources": [{"name": name, "kind": kind, "namespaced": namespaced, "verbs": ["list"]}]
        }

    answers: dict[str, Any] = {
        "/api": {"versions": ["v1"]},
        "/apis": API,
        "/api/v1": resource("namespaces", "Namespace", namespaced=False),
        f"/apis/{RBAC}/v1": resource("rolebindings", "RoleBinding", namespaced=True),
    }

    def answer(request: Request) -> Response:
        forbidden = {"kind": "Status", "reason": "Forbidden", "message": "no right to list it"}
        body = answers.get(request.path) if request.method == "GET" else None
        return Response(
            200 if body else 403, body or forbidden, {"Content-Type": "application/json"}
        )

    with served(Server("127.0.0.1:0", answer)) as server:
        config = {
            "clusters": [
                {"name": "c", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
            ],
            "contexts": [{"name": "prod", "context": {"cluster": "c", "user": "u"}}],
            "users": [{"name": "u", "user": {"token": "t"}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
        yield answers


def find(*words: str) -> Result:
    return CliRunner().invoke(app, ["tenants", "find", "--cluster", "eu=context:prod", *words])


def test_the_command_reads_a_cluster_and_its_file_again(
    cluster: dict[str, Any], tmp_path: Path
) -> None:
    """What it prints is the file that a later call compares with the cluster, with exit code 1 for a new namespace."""
    objects, bindings = capsule("oil", "oil", owner="User alice")
    cluster["/api/v1/namespaces"] = {"items": [*SYSTEM, *objects]}
    cluster[f"/apis/{RBAC}/v1/rolebindings"] = {"items": bindings}
    printed = find()
    assert printed.exit_code == 0, printed.output
    path = tmp_path / "tenants.yaml"
    path.write_text(printed.stdout)
    assert json.loads(find("--json").stdout) == yaml.safe_load(printed.stdout)
    again = find("--mapping", str(path))
    assert (again.exit_code, again.stdout) == (
        0,
        f"{path} names each namespace of the cluster's tenants\n",
    )
    cluster["/api/v1/namespaces"]["items"] += [
        *capsule("oil", "oil-new", owner="User alice")[0],
        namespace("gas"),
    ]
    later = find("--mapping", str(path))
    assert later.exit_code == 1
    assert "add it to tenant oil" in later.stdout
    assert "- name: gas\n  namespaces: [gas]\n" in later.stdout
    missed = json.loads(find("--mapping", str(path), "--json").stdout)["missed"]
    assert [(entry["namespace"], entry["tenant"]) for entry in missed] == [
        ("gas", ""),
        ("oil-new", "oil"),
    ]


def test_a_run_notes_what_its_mapping_misses(cluster: dict[str, Any], tmp_path: Path) -> None:
    """Once for all files of the cluster, and not where single tenants are chosen. What cannot be read is a note."""
    tenant = "{name: NAME, namespaces: [NAME], personas: {admin: {user: ann}}}"
    for name in ("oil", "gas"):
        (tmp_path / f"{name}.yaml").write_text(f"tenants:\n- {tenant.replace('NAME', name)}\n")
    files = [
        TenantSpec.model_validate({"model": "existing", "mapping": tmp_path / f"{n}.yaml"})
        for n in ("oil", "gas")
    ]
    run = Run("r", "me", 0)
    state = ClusterState("eu", "context", "", str(tmp_path / "config"), "prod")
    client = Cluster(
        state, Registry().get("context"), run=run, private=tmp_path, ceiling=Impact.OBSERVE
    )
    cluster["/api/v1/namespaces"] = {"items": [*SYSTEM, *map(namespace, ("oil", "gas", "web"))]}
    (note,) = unmapped.notes(client, files)
    assert "cannot determine which namespaces" in note
    cluster[f"/apis/{RBAC}/v1/rolebindings"] = {"items": []}
    (note,) = unmapped.notes(client, files)
    assert "has the namespaces web, so the tenancy checks skip them" in note
    web = TenantSpec(model="existing", name="web")
    assert unmapped.notes(client, [*files, web]) == []
    assert unmapped.notes(client, [files[0].model_copy(update={"name": "oil"})]) == []


def test_a_cluster_without_tenants_is_an_error(cluster: dict[str, Any]) -> None:
    """An empty mapping would be no file; and without the right to list bindings nothing is proposed."""
    cluster["/api/v1/namespaces"] = {"items": SYSTEM}
    assert "no right to list it" in find().output
    cluster[f"/apis/{RBAC}/v1/rolebindings"] = {"items": []}
    done = find()
    assert done.exit_code == 3
    assert "each namespace of this cluster belongs to the platform: 'eu'; remedy: " in done.output


@pytest.mark.parametrize(
    ("words", "problem"),
    [
        ([], "no cluster is specified"),
        (
            ["--cluster", "a=context:x", "--cluster", "b=context:x"],
            "a mapping file describes one cluster: 'a, b'",
        ),
        (["--cluster", "a=context:x", "--mapping", "gone.yaml"], "gone.yaml: cannot be read"),
    ],
)
def test_a_wrong_option_is_one_message(words: list[str], problem: str) -> None:
    """Before a cluster is contacted."""
    done = CliRunner().invoke(app, ["tenants", "find", *words])
    assert done.exit_code == 2
    assert problem in done.output
