"""The tenancy models of Kamaji, kcp and Cluster API, with local control planes as the guests' API servers.

None of the three programs runs here: the tests write the status and the Secrets that they would.
`tests.integration.controllers.test_cluster_api` and `tests.kind.add_ons.test_kamaji` run the real Cluster API and
Kamaji.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import urllib3
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.tenancy.guest_clusters import guest_api
from pytest_k8sha.checks.tenancy.provisioning import lifecycle
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Run, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.models.tenants.guests.model import Guest
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.results import load
from pytest_k8sha.results.model import Result
from pytest_k8sha.systems import cluster_api, kamaji, kcp
from tests import detection
from tests.conftest import kept
from tests.integration.helpers.commands import Home, kill

CRDS = ("apiextensions.k8s.io/v1", "CustomResourceDefinition")
CONTROL_PLANES = ("kamaji.clastix.io/v1alpha1", "TenantControlPlane")
TRIALS = ["TEN-GST-001", "TEN-GST-002"]


def embedded(cluster: Cluster, **user: Any) -> str:
    """Returns the administrator's kubeconfig, as a system stores it in a Secret."""
    access = Access.of_host(cluster)
    config = {
        "clusters": [{"name": "a", "cluster": dict(access.server)}],
        "users": [{"name": "a", "user": user or dict(access.user)}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
    }
    return yaml.safe_dump(config)


@dataclass
class Planes:
    """A host, with the Kamaji guest ``alpha`` and the Cluster API guest ``beta``."""

    host: Cluster
    alpha: Cluster
    beta: Cluster

    def store(self, namespace: str, name: str, key: str, text: str) -> None:
        secret = {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name},
            "stringData": {key: text},
        }
        self.host.apply([secret], namespace)

    def publish(self, name: str, server: Cluster) -> None:
        """Does what Kamaji does for a TenantControlPlane."""
        control_planes = self.host.resource(*CONTROL_PLANES)
        eventually(
            lambda: control_planes.find(name, name), what="the control plane exists", timeout=120
        )
        self.store(name, f"{name}-admin-kubeconfig", "admin.conf", embedded(server))
        control_planes.patch(
            name, {"spec": {"controlPlane": {"service": {"serviceType": "NodePort"}}}}, name
        )
        status = {"kubeconfig": {"admin": {"secretName": f"{name}-admin-kubeconfig"}}}
        control_planes.patch(name, {"status": status}, name, subresource="status")

    def write_fleet(self, home: Home, *, probes: bool = True) -> None:
        guest = {"existing": True, "allowProbes": probes}
        tenants = [
            {"name": "alpha", "model": "kamaji", **guest},
            {"name": "beta", "model": "cluster-api", **guest},
        ]
        host = {
            "provider": "context",
            "kubeconfig": self.host.state.kubeconfig,
            "metadata_service": "none",
        }
        host |= {"ceiling": "disrupt", "uid": self.host.capabilities.uid}
        (home.work / "fleet.yaml").write_text(
            yaml.safe_dump({"clusters": {"host": {**host, "tenants": tenants}}})
        )

    def run(self, home: Home, *checks: str) -> dict[str, Result]:
        done = home.run("run", "--fleet=fleet.yaml", "--out=out", *checks)
        assert (home.work / "out" / "record.jsonl").exists(), done.stdout + done.stderr
        key = Access.of_host(self.alpha).user["client-key-data"].encode()
        assert key.decode() not in done.stdout + done.stderr
        assert [
            path for path in home.base.rglob("*") if path.is_file() and key in path.read_bytes()
        ] == []
        return {
            result.name: result for result in load([home.work / "out" / "record.jsonl"]).results
        }

    def probe_definitions(self) -> list[str]:
        definitions = (
            crd for guest in (self.alpha, self.beta) for crd in guest.resource(*CRDS).list()
        )
        return [name_of(crd) for crd in definitions if not crd["metadata"].get("deletionTimestamp")]


@pytest.fixture(scope="module")
def planes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Planes]:
    with ExitStack() as stack:
        clusters = []
        for name in ("host", "alpha", "beta"):
            folder = tmp_path_factory.mktemp(name)
            state = stack.enter_context(kept(folder / "kept", f"{name}=local,nodes=1")).state
            clusters.append(
                Cluster(state, LocalProvider(), run=Run("r-guests", "test", 2**31), private=folder)
            )
        planes = Planes(*clusters)
        host = planes.host
        host.await_kinds(
            host.apply(
                [system.SYSTEM.fixtures / "crd.yaml" for system in (kamaji, kcp, cluster_api)]
            )
        )
        for name, (api_version, kind) in {
            "alpha": CONTROL_PLANES,
            "beta": ("cluster.x-k8s.io/v1beta2", "Cluster"),
        }.items():
            host.resource("v1", "Namespace").create({"metadata": {"name": name}})
            host.resource(api_version, kind).create({"metadata": {"name": name}}, name)
        planes.publish("alpha", planes.alpha)
        planes.store("beta", "beta-kubeconfig", "value", embedded(planes.beta))
        yield planes


def create(host: Cluster, **fields: Any) -> Guest:
    (order,) = Models().prepare([TenantSpec.model_validate(fields)])
    guest = Models().create(host, order)
    assert isinstance(guest, Guest)
    return guest


def test_separate_guests_pass_and_keep_no_object(planes: Planes, tmp_path: Path) -> None:
    planes.write_fleet(home := Home(tmp_path))
    results = planes.run(home, *TRIALS, "TEN-GST-003", "TEN-ACC-001")
    assert {
        name: (result.verdict, {key: count for key, count in result.subjects.items() if count})
        for name, result in results.items()
        if "GST" in name
    } == {
        "TEN-GST-001": ("passed", {"passed": 4}),
        "TEN-GST-002": ("passed", {"passed": 20}),
        "TEN-GST-003": ("not evaluated", {"not evaluated": 2}),
    }
    assert results["TEN-ACC-001"].verdict == "passed"
    assert planes.probe_definitions() == []


def test_guests_on_one_control_plane_fail(planes: Planes, tmp_path: Path) -> None:
    planes.write_fleet(home := Home(tmp_path))
    planes.store("beta", "beta-kubeconfig", "value", embedded(planes.alpha))
    try:
        results = planes.run(home, *TRIALS)
    finally:
        planes.store("beta", "beta-kubeconfig", "value", embedded(planes.beta))
    accepted, copied = (
        detection.failures(results[check]) for check in ("TEN-GST-001", "TEN-GST-002")
    )
    assert ("the administrator of guest alpha at guest beta", "credentials-accepted") in accepted
    kind = "CustomResourceDefinition"
    assert (f"a {kind} of guest alpha at guest beta", f"object-copied:{kind}") in copied


def test_an_existing_guest_gets_no_object_without_consent(planes: Planes) -> None:
    judge = Judge()
    guest_api.judge_cluster_objects(
        judge, planes.host, [create(planes.host, model="kamaji", name="alpha", existing=True)]
    )
    verdict, reason = judge.conclude()
    assert (verdict, "allowProbes" in reason, planes.probe_definitions()) == (
        Verdict.NOT_EVALUATED,
        True,
        [],
    )


def test_recover_deletes_what_a_killed_run_left_in_a_guest(planes: Planes, tmp_path: Path) -> None:
    planes.write_fleet(home := Home(tmp_path))
    program = home.start("run", "--fleet=fleet.yaml", "--out=out", "TEN-GST-002")
    try:
        eventually(planes.probe_definitions, what="a guest has the CRD", timeout=180)
    finally:
        kill(program, group=True)
    assert planes.probe_definitions() != []
    done = home.run("recover")
    assert (done.code, planes.probe_definitions()) == (0, []), done.stdout + done.stderr


@pytest.mark.parametrize(
    "user", [{"exec": {"command": "false"}}, {"tokenFile": "/no/such/file"}], ids=str
)
def test_a_kubeconfig_in_a_secret_runs_no_command_and_reads_no_file(
    planes: Planes, user: dict[str, Any]
) -> None:
    planes.store("beta", "written-by-a-tenant", "value", embedded(planes.beta, **user))
    with pytest.raises(EnvironmentFailure, match="embedded credentials"):
        Access.from_secret(planes.host, "beta", "written-by-a-tenant", "value")


def test_a_guest_that_exists_is_not_adopted_and_a_missing_one_is_named(planes: Planes) -> None:
    with pytest.raises(UsageError, match="TenantControlPlane already exists"):
        create(planes.host, model="kamaji", name="alpha")
    with pytest.raises(EnvironmentFailure, match="has no Cluster alpha"):
        create(planes.host, model="cluster-api", name="alpha", existing=True)


def test_a_new_kamaji_guest_is_created_and_deleted(planes: Planes) -> None:
    with ThreadPoolExecutor(1) as pool:
        controller = pool.submit(planes.publish, "gamma", planes.beta)
        guest = create(planes.host, model="kamaji", name="gamma", timeout=240)
        controller.result()
    guest.model.delete(guest)
    assert lifecycle.remaining_objects(planes.host, guest).found == []


@contextmanager
def workspaces(servers: dict[str, Cluster]) -> Iterator[str]:
    """Serves control planes under ``/clusters/PATH`` on loopback, as kcp does. The client may impersonate."""

    class Handler(BaseHTTPRequestHandler):
        def relay(self) -> None:
            _, _, workspace, path = self.path.split("/", 3)
            configuration = servers[workspace].client.api_client.configuration
            files = {"ca_certs": configuration.ssl_ca_cert, "cert_file": configuration.cert_file}
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            headers = urllib3.HTTPHeaderDict(
                [h for h in self.headers.items() if h[0] not in {"Authorization", "Host"}]
            )
            with urllib3.PoolManager(key_file=configuration.key_file, **files) as pool:
                answer = pool.request(
                    self.command, f"{configuration.host}/{path}", body=body, headers=headers
                )
            self.send_response(answer.status)
            self.send_header("Content-Type", answer.headers["Content-Type"])
            self.send_header("Content-Length", str(len(answer.data)))
            self.end_headers()
            self.wfile.write(answer.data)

        do_GET = do_POST = do_PATCH = do_DELETE = relay  # noqa: N815 - the names of http.server

        def log_message(self, *_: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/clusters/root"
        finally:
            server.shutdown()


def test_kcp_workspaces_are_separated_by_their_bindings(planes: Planes, tmp_path: Path) -> None:
    def initialize(name: str) -> None:
        resource = planes.host.resource("tenancy.kcp.io/v1alpha1", "Workspace")
        eventually(lambda: resource.find(name), what="the Workspace exists", timeout=120)
        resource.patch(name, {"status": {"phase": "Ready"}}, subresource="status")

    servers = {"root": planes.host, "root:one": planes.alpha, "root:two": planes.beta}
    with workspaces(servers) as url, ThreadPoolExecutor(1) as pool:
        config = yaml.safe_load(embedded(planes.host, token="unused-by-the-proxy"))
        config["clusters"][0]["cluster"] = {"server": url}
        (tmp_path / "kubeconfig").write_text(yaml.safe_dump(config))
        state = replace(planes.host.state, kubeconfig=str(tmp_path / "kubeconfig"), context="a")
        root = Cluster(state, LocalProvider(), run=planes.host.run, private=tmp_path)
        pool.map(initialize, ["one", "two"])
        guests = [create(root, model="kcp", name=name) for name in ("one", "two")]

        def verdict() -> Verdict:
            guest_api.judge_credentials(judge := Judge(), root, guests)
            return judge.conclude()[0]

        assert verdict() is Verdict.PASSED
        subjects = [{"kind": "User", "name": guest.admin.user} for guest in guests]
        planes.beta.resource("rbac.authorization.k8s.io/v1", "ClusterRoleBinding").patch(
            "two-admin", {"subjects": subjects}
        )
        eventually(lambda: verdict() is Verdict.FAILED, what="the new binding is found", timeout=30)
