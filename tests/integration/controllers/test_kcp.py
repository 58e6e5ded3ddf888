"""The tenancy model and the checks of kcp on one real shard with its embedded etcd. Needs ``kcp`` on PATH."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.context import ContextProvider
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Impact, Run, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.systems.kcp import SYSTEM
from tests import detection
from tests.integration.helpers.guest_hosts import Host, linted, problems
from tests.integration.helpers.tenant_operators import loopback_only
from tests.third_party import program

WORKSPACES, BINDINGS = (
    ("tenancy.kcp.io/v1alpha1", "Workspace"),
    ("apis.kcp.io/v1alpha2", "APIBinding"),
)
RBAC = "rbac.authorization.k8s.io"
MUTANTS = mutants.of_system(SYSTEM)
TIMEOUT = 180
UNDECIDED = ("ACC-011", "HIJ-001", "HIJ-002", "SEC-002", "STO-001", "VIS-001", "VIS-002")
"""They need kinds, bindings or paths that a workspace does not have."""
ADDRESS = "10.0.0.1"
"""In a network namespace without a route to any other host. kcp refuses to advertise 127.0.0.1."""


def connect(access: Access, folder: Path) -> Host:
    (folder := folder / nonce("workspace")).mkdir(mode=0o700)
    config = {
        "clusters": [{"name": "kcp", "cluster": dict(access.server)}],
        "users": [{"name": "kcp", "user": dict(access.user)}],
        "contexts": [{"name": "kcp", "context": {"cluster": "kcp", "user": "kcp"}}],
        "current-context": "kcp",
    }
    (folder / "kubeconfig").write_text(yaml.safe_dump(config))
    state = ClusterState(
        name="kcp",
        provider="context",
        place=str(folder),
        kubeconfig=str(folder / "kubeconfig"),
        context="kcp",
        made=True,
    )
    run = Run(nonce("r"), "test", 2**31)
    return Host(
        Cluster(state, ContextProvider(), run=run, private=folder, ceiling=Impact.DISRUPT), folder
    )


def child(parent: Host, name: str) -> Host:
    workspaces, access = parent.cluster.resource(*WORKSPACES), Access.of_host(parent.cluster)
    workspaces.create(
        {"metadata": {"name": name}, "spec": {"type": {"name": "universal", "path": "root"}}}
    )
    eventually(
        lambda: workspaces.get(name)["status"]["phase"] == "Ready",
        what=f"{name} is ready",
        timeout=TIMEOUT,
    )
    return connect(access.at(f"{access.server['server']}:{name}"), parent.folder)


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    server, folder = program("kcp"), tmp_path_factory.mktemp("kcp")
    log, kubeconfig = folder / "log", folder / "admin.kubeconfig"
    (folder / "tokens.csv").write_text("token-of-carol,carol,1\n")
    flags = [
        f"--root-directory={folder}",
        f"--token-auth-file={folder}/tokens.csv",
        f"--bind-address={ADDRESS}",
    ]
    with loopback_only():
        processes.run(["ip", "address", "add", f"{ADDRESS}/32", "dev", "lo"], timeout=30)
        process = processes.start(
            [server, "start", *flags], log=log, cwd=folder, die_with_parent=True
        )
        try:
            eventually(
                lambda: kubeconfig.exists() or process.code is not None,
                what="kcp starts",
                timeout=400,
            )
            assert process.code is None, log.read_text()[-3000:]
            host = connect(Access.from_file(kubeconfig, "root"), folder)
            ready = partial(
                host.cluster.client.answer, "/apis/tenancy.kcp.io/v1alpha1/workspacetypes/universal"
            )
            eventually(lambda: ready().status == 200, what="kcp is ready", timeout=400)
            yield host
        finally:
            process.signal(signal.SIGKILL)
            process.wait(30)


@pytest.fixture
def host(root: Host) -> Host:
    return child(root, nonce("org"))


def await_problems(host: Host, expected: set[tuple[str, str]]) -> None:
    eventually(
        lambda: problems(host.judge("TEN-KCP-001")),
        what=f"TEN-KCP-001 reports {expected}",
        accept=expected.__eq__,
        describe=str,
        timeout=60,
    )


def test_no_check_of_the_tenancy_suite_fails(host: Host) -> None:
    results = host.run([{"model": "kcp"}, {"model": "kcp"}], "tenancy")
    evaluated = {
        check: result for check, result in results.items() if result.verdict != "not evaluated"
    }
    not_passed = {
        check: result.verdict for check, result in evaluated.items() if result.verdict != "passed"
    }
    assert not_passed == {f"TEN-{name}": "inconclusive" for name in UNDECIDED}
    assert {
        "TEN-GST-001",
        "TEN-GST-002",
        "TEN-KCP-001",
        "TEN-LIF-001",
        "TEN-LIF-004",
    } <= evaluated.keys()
    assert host.cluster.resource(*WORKSPACES).list() == []


def test_the_root_workspace_passes_a_read_only_run(root: Host, host: Host) -> None:
    assert (
        root.run([], "TEN-KCP-001", ceiling="observe", uid=None)["TEN-KCP-001"].verdict == "passed"
    )
    assert (
        linted(
            [*root.cluster.resource(*WORKSPACES).list(), *host.cluster.resource(*BINDINGS).list()]
        )
        == set()
    )


def test_a_binding_in_the_parent_fails(host: Host) -> None:
    mutant = MUTANTS["guests/kcp-binding-in-parent"]
    guest = host.create(model="kcp", template=host.template(SYSTEM.fixtures / "template", [mutant]))
    detection.assert_detected(
        mutant, {check: host.judge(check, [guest]) for check in mutant.checks}
    )


def test_a_group_that_is_bound_in_another_workspace_fails(host: Host) -> None:
    admin = {"user": "alice", "groups": ["developers"]}
    guests = [
        host.create(model="kcp", name="one", personas={"admin": admin}),
        host.create(model="kcp", name="two"),
    ]
    assert problems(host.judge("TEN-GST-001", guests)) == set()
    with guests[1].access() as access:
        bind(connect(access, host.folder), "Group", "developers")
    eventually(
        lambda: problems(host.judge("TEN-GST-001", guests)),
        accept={("the administrator of guest one at guest two", "credentials-accepted")}.__eq__,
        describe=str,
        timeout=30,
    )


def bind(host: Host, kind: str, name: str) -> None:
    role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "cluster-admin"}
    binding = {
        "metadata": {"name": name},
        "roleRef": role,
        "subjects": [{"kind": kind, "name": name}],
    }
    host.cluster.resource(f"{RBAC}/v1", "ClusterRoleBinding").create(binding)


def export(provider: Host, claims: list[Object]) -> Object:
    """Returns the reference to a new APIExport."""
    body = {"metadata": {"name": "certificates"}, "spec": {"permissionClaims": claims}}
    provider.cluster.resource(BINDINGS[0], "APIExport").create(body)
    return {
        "name": "certificates",
        "path": Access.of_host(provider.cluster).server["server"].rpartition("/")[2],
    }


def test_a_claim_on_all_secrets_fails_until_the_remedy_hides_them(host: Host) -> None:
    claim, provider = {"resource": "secrets", "verbs": ["get", "list"]}, child(host, "provider")
    bindings, reference = host.cluster.resource(*BINDINGS), export(provider, [claim])
    for name, labels in {"private": {}, "issued": {"issued": "true"}}.items():
        host.cluster.resource("v1", "Secret").create(
            {"metadata": {"name": name, "labels": labels}}, "default"
        )
    accepted = {**claim, "state": "Accepted", "selector": {"matchAll": True}}
    spec = {"reference": {"export": reference}, "permissionClaims": [accepted]}
    eventually(
        lambda: bindings.create({"metadata": {"name": "certificates"}, "spec": spec}), timeout=30
    )
    slices = provider.cluster.resource("apis.kcp.io/v1alpha1", "APIExportEndpointSlice")
    url = eventually(
        lambda: slices.get("certificates").get("status", {}).get("endpoints"), timeout=60
    )[0]["url"]
    client = connect(
        Access.of_host(host.cluster).at(f"{url}/clusters/*"), host.folder
    ).cluster.client

    def await_readable(*names: str) -> None:
        eventually(
            lambda: {
                obj["metadata"]["name"]
                for obj in client.answer("/api/v1/secrets").body.get("items", [])
            },
            what=f"the provider reads {names}",
            accept=lambda readable: readable & {"issued", "private"} == {*names},
            describe=str,
            timeout=60,
        )

    await_readable("issued", "private")
    detection.assert_detected(
        MUTANTS["kcp/kcp-claims-all-secrets"], {"TEN-KCP-001": host.judge("TEN-KCP-001")}
    )
    narrowed = {**accepted, "selector": {"matchLabels": {"issued": "true"}}}
    bindings.patch("certificates", {"spec": {"permissionClaims": [narrowed]}})
    await_readable("issued")
    await_problems(host, set())
    provider.cluster.resource(BINDINGS[0], "APIExport").delete("certificates")
    await_problems(host, {("APIBinding certificates", "not-ready")})


def test_a_workspace_whose_creator_may_not_bind_its_apis_is_not_ready(host: Host) -> None:
    """https://github.com/kcp-dev/kcp/issues/4299"""
    reference = export(child(host, "provider"), [])
    spec = {"defaultAPIBindings": [{"path": reference["path"], "export": reference["name"]}]}
    host.cluster.resource(WORKSPACES[0], "WorkspaceType").create(
        {"metadata": {"name": "bound"}, "spec": spec}
    )
    bind(host, "User", "carol")
    carol = connect(
        replace(Access.of_host(host.cluster), user={"token": "token-of-carol"}), host.folder
    ).cluster
    kind = {"name": "bound", "path": reference["path"].rpartition(":")[0]}
    workspace = {"metadata": {"name": "stuck"}, "spec": {"type": kind}}
    eventually(
        lambda: carol.client.answer("/api").status == 200,
        what="the binding is in effect",
        timeout=30,
    )
    carol.resource(*WORKSPACES).create(workspace)
    eventually(
        lambda: host.cluster.resource(*WORKSPACES).get("stuck")["status"].get("initializers"),
        timeout=60,
    )
    (finding,) = (
        finding for finding in host.judge("TEN-KCP-001").findings if finding.verdict == "failed"
    )
    assert (finding.subject, finding.code) == ("Workspace stuck", "not-ready")
    assert "system:apibindings" in finding.seen


@pytest.mark.parametrize(
    ("name", "path", "codes"),
    [("root", "root", set()), ("system", "root", set()), ("a", "root/org", {"invalid-path"})],
)
def test_the_linter_agrees_with_admission(
    root: Host, name: str, path: str, codes: set[str]
) -> None:
    workspace = {"apiVersion": WORKSPACES[0], "kind": WORKSPACES[1], "metadata": {"name": name}}
    workspace["spec"] = {"type": {"name": "universal", "path": path}}
    is_accepted = False
    with ApiError.suppress(403, 422):
        is_accepted = bool(root.cluster.resource(*WORKSPACES).create(workspace, dry_run=True))
    assert (linted([workspace]), is_accepted) == (codes, not codes)
