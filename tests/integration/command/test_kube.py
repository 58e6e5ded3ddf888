"""The client, discovery, resources, watches and snapshots against a real API server."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from unittest.mock import patch
from urllib.parse import urlsplit

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube.discovery import Discovery
from pytest_k8sha.clusters.kube.resources import SILENCE
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.clusters.providers.local.links import LinkDirection
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.clock import Deadline, epoch
from pytest_k8sha.core.errors import ApiError, NotEvaluated, UsageError, WaitTimeout
from pytest_k8sha.core.model import LABEL_RUN, Run, nonce
from pytest_k8sha.core.verdicts.denial import attribute
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.failover.tcp_forwarder import TcpForwarder
from pytest_k8sha.models.tenants.credentials import whoami

MORE_THAN_ONE_PAGE = 520


@pytest.fixture(scope="module")
def east(local_cluster, tmp_path_factory):
    """The shared local cluster."""
    run = Run(id="run-kube", owner="tests", expires=int(epoch()) + 3600)
    provider = LocalProvider(local_cluster.settings)
    private = tmp_path_factory.mktemp("private")
    return Cluster(local_cluster.state, provider, run=run, private=private)


@pytest.fixture(scope="module")
def namespace(east):
    name = east.create_namespace("kube")
    yield name
    east.delete_namespace(name, wait=False)


@pytest.fixture(scope="module")
def config_maps(east):
    return east.resource("v1", "ConfigMap")


def config_map(name, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def names(objects):
    return [obj["metadata"]["name"] for obj in objects]


def user_info(client):
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    return client.request("POST", path, body=review)["status"]["userInfo"]


def failing_get(client, path, **query):
    """Sends a request that must fail, and returns its error."""
    with pytest.raises(ApiError) as caught:
        client.get(path, **query)
    return caught.value


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def properties_by_resource(kinds):
    return {
        (kind.api_version, kind.plural): {
            "kind": kind.kind,
            "namespaced": kind.namespaced,
            "verbs": kind.verbs,
            "subresources": kind.subresources,
            "short names": kind.short,
        }
        for kind in kinds
    }


class TestDiscovery:
    def test_aggregated_and_legacy_discovery_agree(self, east):
        def agree():
            aggregated = Discovery(east.client).kinds
            legacy = Discovery(east.client)
            core = legacy._legacy("/api", east.client.get("/api"))
            groups = legacy._legacy("/apis", east.client.get("/apis"))

            assert properties_by_resource([*core, *groups]) == properties_by_resource(aggregated)
            return True

        # The CRDs of earlier tests can disappear between the requests.
        eventually(agree, what="both list the same resources", timeout=60)

    def test_subresources_are_listed_with_their_verbs(self, east):
        pod = east.client.discovery.find("v1", "Pod")

        assert {"exec", "log", "eviction", "ephemeralcontainers", "status"} <= set(pod.subresources)
        assert "create" in pod.subresources["eviction"]

    def test_a_kind_that_is_not_served_is_not_evaluated(self, east):
        with pytest.raises(NotEvaluated, match="does not offer"):
            east.resource("example.com/v1", "Nothing")


class TestWrites:
    def test_create_rejects_an_unknown_field(self, config_maps, namespace):
        misspelt = {**config_map("strict"), "dta": {"a": "b"}}

        with pytest.raises(ApiError, match="dta") as caught:
            config_maps.create(misspelt, namespace)

        assert caught.value.status == 400

    def test_apply_rejects_an_unknown_field(self, config_maps, namespace):
        misspelt = {**config_map("strict"), "dta": {"a": "b"}}

        with pytest.raises(ApiError, match="dta"):
            config_maps.apply(misspelt, namespace)

    def test_apply_adds_the_run_label_to_a_new_object(self, east, config_maps, namespace):
        created = config_maps.apply(config_map("new", a="1"), namespace)

        assert created["metadata"]["labels"][LABEL_RUN] == east.run.id

    def test_apply_adds_no_run_label_to_an_existing_object(self, east, config_maps, namespace):
        # The guard adds no label to a body of bytes, so the object looks like somebody else's.
        body = json.dumps(config_map("existing", a="1")).encode()
        east.client.request("POST", f"/api/v1/namespaces/{namespace}/configmaps", body=body)

        updated = config_maps.apply(config_map("existing", a="2"), namespace)

        assert updated["data"] == {"a": "2"}
        assert LABEL_RUN not in updated["metadata"].get("labels", {})


@pytest.fixture(scope="module")
def long_list(config_maps, namespace):
    """The result of listing more ConfigMaps than fit on one page."""
    objects = [config_map(f"page-{number}") for number in range(MORE_THAN_ONE_PAGE)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda obj: config_maps.create(obj, namespace), objects))

    listed = config_maps.list(namespace)
    return [obj for obj in listed if obj["metadata"]["name"].startswith("page-")]


class TestList:
    def test_returns_the_items_of_every_page(self, long_list):
        assert len(long_list) == MORE_THAN_ONE_PAGE

    def test_adds_kind_and_api_version_to_each_item(self, long_list):
        assert {obj["kind"] for obj in long_list} == {"ConfigMap"}
        assert {obj["apiVersion"] for obj in long_list} == {"v1"}


def drop_traffic_of_open_connections(forwarder):
    forwarder.change("api", forward=False, back=False)
    # New connections use these directions, which are not blocked.
    forwarder._ways["api"] = (LinkDirection(), LinkDirection())


class TestWatch:
    def test_reports_each_change_after_the_initial_list(self, config_maps, namespace):
        name = nonce("watched")
        events = config_maps.watch(namespace, fields=f"metadata.name={name}", timeout=60)

        with closing(events):
            assert next(events).type == "RELISTED"

            config_maps.create(config_map(name), namespace)
            assert next(events).type == "ADDED"

            config_maps.patch(name, {"data": {"a": "b"}}, namespace)
            config_maps.delete(name, namespace)
            assert next(events).type == "MODIFIED"
            assert next(events).type == "DELETED"

    def test_continues_from_an_old_resource_version(self, config_maps, namespace):
        events = config_maps.watch(namespace, timeout=60, version="1")

        # The API server either answers 410 Gone, which causes a new list, or still has the events.
        assert next(events).type in {"RELISTED", "ADDED"}

    def test_ends_at_its_timeout_without_changes(self, config_maps, namespace):
        stopwatch = Deadline(30)

        events = list(config_maps.watch(namespace, fields="metadata.name=none", timeout=1.2))

        assert [event.type for event in events] == ["RELISTED"]
        assert 1.0 <= stopwatch.spent < SILENCE

    def test_misses_no_change_on_a_half_open_connection(
        self, east, config_maps, namespace, monkeypatch
    ):
        monkeypatch.setattr("pytest_k8sha.clusters.kube.resources.SILENCE", 2.0)
        name = nonce("half-open")
        port = free_port()
        api_port = urlsplit(east.client.server).port

        with TcpForwarder({"api": (port, api_port)}) as forwarder:
            forwarded = east.client.at(f"https://127.0.0.1:{port}").resource("v1", "ConfigMap")
            events = forwarded.watch(namespace, fields=f"metadata.name={name}", timeout=60)
            assert next(events).type == "RELISTED"
            config_maps.create(config_map(name), namespace)
            assert next(events).type == "ADDED"

            drop_traffic_of_open_connections(forwarder)
            config_maps.delete(name, namespace)

            assert next(events).type == "DELETED"
            events.close()


@pytest.fixture(scope="module")
def csr_client(east):
    """A client of the user bob, whose certificate comes from a CertificateSigningRequest (CSR)."""
    certificate, key = east._request_certificate("bob", ("ops",))
    return east.client.with_certificate(certificate, key, who="bob")


class TestAuthentication:
    def test_a_user_has_the_requested_name_and_groups(self, east):
        info = user_info(east.user("alice", ("devs", "night")))

        assert info["username"] == "alice"
        assert {"devs", "night", "system:authenticated"} <= set(info["groups"])

    def test_a_service_account_authenticates_as_itself(self, east, namespace):
        info = user_info(east.service_account("default", namespace))

        assert info["username"] == f"system:serviceaccount:{namespace}:default"

    def test_users_are_impersonated_after_one_csr_times_out(self, east, tmp_path):
        cluster = Cluster(east.state, east.provider, run=east.run, private=tmp_path)
        cluster.capabilities.known["can:approve"] = "allowed"
        timeout = WaitTimeout("the certificate is signed", waited=30.0, attempts=9, last="")

        with (
            patch.object(east.provider, "issuer", return_value=None),
            patch.object(cluster, "_request_certificate", side_effect=timeout) as send_csr,
        ):
            alice = cluster.user("alice")
            bob = cluster.user("bob")

        assert whoami(alice)[0] == "alice"
        assert whoami(bob)[0] == "bob"
        assert send_csr.call_count == 1

    def test_a_certificate_from_a_csr_identifies_its_user(self, csr_client):
        error = failing_get(csr_client, "/api/v1/nodes")

        denial = attribute(error)
        assert denial.by == "RBAC"
        assert denial.name == "bob"

    @pytest.mark.usefixtures("csr_client")
    def test_a_signed_csr_is_deleted(self, east):
        requests = east.resource("certificates.k8s.io/v1", "CertificateSigningRequest").list()

        assert [name for name in names(requests) if name.startswith("k8sha-user")] == []


class TestDenials:
    def test_a_forbidden_impersonation_is_a_denial_by_rbac(self, east):
        client = east.user("carol").impersonate("dave")

        error = failing_get(client, "/api/v1/nodes")

        assert attribute(error).by == "RBAC"

    def test_an_invalid_token_is_not_a_denial(self, east):
        client = east.client.with_token("wrong", who="nobody")

        error = failing_get(client, "/api/v1/nodes")

        assert attribute(error) is None

    def test_a_missing_object_is_not_a_denial(self, east):
        error = failing_get(east.client, "/api/v1/namespaces/missing")

        assert attribute(error) is None

    def test_a_bad_request_is_not_a_denial(self, east):
        error = failing_get(east.client, "/api/v1/pods", limit="x")

        assert attribute(error) is None


def test_failing_exec_calls_do_not_affect_reads_in_other_threads(east):
    def exec_in_missing_pod(_):
        with pytest.raises(ApiError) as caught:
            execute(east.client, "missing", "default", ["true"], timeout=30)
        return caught.value.status

    def read_version(_):
        return east.client.get("/version")["gitVersion"]

    with ThreadPoolExecutor(1) as exec_thread, ThreadPoolExecutor(8) as read_threads:
        statuses = exec_thread.map(exec_in_missing_pod, range(5))
        versions = read_threads.map(read_version, range(400))

    assert len(set(versions)) == 1
    assert list(statuses) == [404] * 5


class TestSnapshot:
    def test_caches_a_list(self, east, config_maps, namespace):
        east.snapshot.forget()
        before = east.snapshot.list("v1", "ConfigMap", namespace)

        config_maps.create(config_map(nonce("later")), namespace)

        assert east.snapshot.list("v1", "ConfigMap", namespace) == before

    def test_lists_again_after_forget(self, east, config_maps, namespace):
        east.snapshot.list("v1", "ConfigMap", namespace)
        name = nonce("later")
        config_maps.create(config_map(name), namespace)

        east.snapshot.forget()

        assert name in names(east.snapshot.list("v1", "ConfigMap", namespace))


@pytest.fixture
def stuck_namespace(east, config_maps):
    """A terminating namespace that waits for the finalizer of a ConfigMap."""
    name = east.create_namespace("stuck")
    blocker = config_map("blocker")
    blocker["metadata"]["finalizers"] = ["example.com/hold"]
    config_maps.create(blocker, name)
    east.delete_namespace(name, wait=False)

    yield name

    config_maps.patch("blocker", {"metadata": {"finalizers": None}}, name)
    namespaces = east.resource("v1", "Namespace")
    eventually(lambda: namespaces.find(name) is None, what="the namespace is gone", timeout=60)


class TestNamespaceDeletion:
    def test_refuses_a_namespace_that_the_run_did_not_create(self, east):
        with pytest.raises(UsageError, match="not created by the run"):
            east.delete_namespace("kube-system")

        kube_system = east.resource("v1", "Namespace").get("kube-system")
        assert kube_system["status"]["phase"] == "Active"

    def test_reports_the_finalizer_and_resource_that_block_it(self, east, stuck_namespace):
        message = eventually(
            lambda: east.deletion_blockers(stuck_namespace),
            what="the namespace's status names the finalizer",
            timeout=60,
            accept=lambda text: "example.com" in text,
        )

        assert "configmaps" in message
