"""A twin connects to nothing and deletes no files, whereas an ordinary cluster with the same objects does."""

from __future__ import annotations

import os
import socket
import socketserver
import tempfile
import threading
from contextlib import ExitStack
from functools import partial
from ipaddress import ip_address
from pathlib import Path

import psutil
import pytest

from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import control_plane, provider, reader
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.runtime import descriptors
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.wait import eventually

wait = partial(eventually, timeout=180)
ROUTES = ("webhook-url", "webhook-service", "conversion", "aggregation", "kubelet")
PROXIES = {
    "pod": "/api/v1/namespaces/default/pods/outside:{port}/proxy/",
    "service": "/api/v1/namespaces/default/services/outside/proxy/",
    "node": "/api/v1/nodes/outside:{port}/proxy/",
    "kubelet": "/api/v1/nodes/outside/proxy/",
}
LOG = "/api/v1/namespaces/default/pods/outside/log"
BLOCKED = "no-egress-from-a-copy"


class Listeners:
    """One port for each route."""

    def __init__(self, stack, routes=ROUTES, address="127.0.0.1"):
        self.called, self.ports, self._servers = set(), {}, []
        for route in routes:
            server = socketserver.TCPServer(
                (address, 0), lambda *_, route=route: self.called.add(route)
            )
            self._servers.append(stack.enter_context(server))
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
            stack.callback(server.shutdown)
            self.ports[route] = server.server_address[1]

    def drain(self):
        """Returns and resets the routes that were called, including connections that were still queued."""
        wait(lambda: not descriptors.readable(self._servers, 0))
        called, self.called = self.called, set()
        return called

    def url(self, route):
        return {"url": f"https://127.0.0.1:{self.ports[route]}"}

    def service(self, route):
        return {"service": {"namespace": "default", "name": "outside", "port": self.ports[route]}}


def connect(state):
    return nodes.connect(Path(state.kubeconfig), Path(state.place) / "config")


def apply(client, api_version, kind, name, **fields):
    client.resource(api_version, kind).apply(
        {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}, "default"
    )


def add_routes(client, listeners):
    apply(
        client,
        "v1",
        "Service",
        "outside",
        spec={"type": "ExternalName", "externalName": "127.0.0.1"},
    )
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["secrets"],
    }
    hook = {
        "name": "a.example.com",
        "rules": [rule],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    for kind, config in (
        ("Mutating", listeners.url("webhook-url")),
        ("Validating", listeners.service("webhook-service")),
    ):
        webhooks = [{**hook, "clientConfig": config, "failurePolicy": "Ignore"}]
        apply(
            client,
            "admissionregistration.k8s.io/v1",
            f"{kind}WebhookConfiguration",
            "hook",
            webhooks=webhooks,
        )
    schema = {"openAPIV3Schema": {"type": "object"}}
    webhook = {"clientConfig": listeners.url("conversion"), "conversionReviewVersions": ["v1"]}
    definition = {
        "group": "example.com",
        "scope": "Cluster",
        "names": {"kind": "Widget", "plural": "widgets"},
        "versions": [
            {"name": v, "served": True, "storage": v == "v2", "schema": schema}
            for v in ("v1", "v2")
        ],
        "conversion": {"strategy": "Webhook", "webhook": webhook},
    }
    apply(
        client,
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        "widgets.example.com",
        spec=definition,
    )
    api = {"group": "example.org", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    apply(
        client,
        "apiregistration.k8s.io/v1",
        "APIService",
        "v1.example.org",
        spec=api | listeners.service("aggregation"),
    )


def use_routes(client):
    """Returns the errors by path."""
    client.resource("v1", "Secret").create({"metadata": {"name": "probe"}}, "default", dry_run=True)
    errors = {}
    for path in ("/apis/example.com/v1/widgets/one", LOG, "/apis/example.org/v1"):
        try:
            client.get(path)
        except ApiError as error:
            errors[path] = error.message
    return errors


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def journal(stack, tmp_path):
    journal = Journal(tmp_path / "journal.jsonl", run="twin", label="twin")
    stack.callback(journal.close, clean=True)
    return journal


def test_a_twin_calls_nothing_and_deletes_no_host_path(stack, journal):
    listeners = Listeners(stack)
    # The plugin requires /tmp.
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp"))) / "volume"
    folder.mkdir()
    volume = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": str(folder)},
    }
    volume["claimRef"] = {"namespace": "default", "name": "deleted", "uid": "deleted"}
    delete = {"persistentVolumeReclaimPolicy": "Delete"}
    with control_plane.temporary(journal, LocalProvider().create) as state:
        source = connect(state)
        add_routes(source, listeners)
        status = {"addresses": [{"type": "ExternalDNS", "address": "127.0.0.1"}]}
        status["daemonEndpoints"] = {"kubeletEndpoint": {"Port": listeners.ports["kubelet"]}}
        source.resource("v1", "Node").create({"metadata": {"name": "outside"}, "status": status})
        pod = {
            "nodeName": "outside",
            "containers": [{"name": "a", "image": "a"}],
            "tolerations": [{"operator": "Exists"}],
        }
        apply(source, "v1", "Pod", "outside", spec=pod)
        widget = {"apiVersion": "example.com/v2", "kind": "Widget", "metadata": {"name": "one"}}
        wait(lambda: source.request("POST", "/apis/example.com/v2/widgets", body=widget))
        apply(source, "v1", "PersistentVolume", "host", spec=volume)
        wait(
            lambda: use_routes(source) and listeners.called,
            accept=lambda called: called == set(ROUTES),
        )
        wait(lambda: source.discovery.forget() or "example.com" in source.discovery.groups)
        snapshot = reader.read(Snapshot(source), "prod")
        source.resource("v1", "PersistentVolume").patch("host", {"spec": delete})
        wait(lambda: not folder.exists())

    folder.mkdir()
    snapshot["persistentvolumes"][0]["spec"] |= delete
    listeners.drain()
    with provider.temporary_twin(snapshot, journal) as state:
        twin = connect(state)
        assert twin.get("/apis/example.com/v1/widgets/one")
        assert BLOCKED in use_routes(twin)[LOG]
        gaps = " ".join(provider.about(state).gaps)
        assert all(name in gaps for name in (" hook", "widgets.example.com", "v1.example.org"))

        add_routes(twin, listeners)  # as a test or a change would
        wait(lambda: BLOCKED in use_routes(twin).get("/apis/example.com/v1/widgets/one", ""))
        services = twin.resource("apiregistration.k8s.io/v1", "APIService")
        wait(
            lambda: (
                BLOCKED in condition(services.get("v1.example.org"), "Available").get("message", "")
            )
        )
    assert not listeners.drain()
    assert folder.exists()


@pytest.fixture
def address():
    """An address of this machine. No API server proxies to a loopback or link-local one."""
    up = {name for name, stats in psutil.net_if_stats().items() if stats.isup}
    entries = (
        entry for name, entries in psutil.net_if_addrs().items() if name in up for entry in entries
    )
    own = (ip_address(entry.address) for entry in entries if entry.family == socket.AF_INET)
    usable = [str(ip) for ip in own if ip.is_private and not (ip.is_loopback or ip.is_link_local)]
    return (
        usable[0]
        if usable
        else pytest.skip("not run: this machine has no private IPv4 address to listen on")
    )


def add_proxy_targets(client, address, ports):
    status = {"addresses": [{"type": "ExternalDNS", "address": address}]}
    status["daemonEndpoints"] = {"kubeletEndpoint": {"Port": ports["kubelet"]}}
    client.resource("v1", "Node").create({"metadata": {"name": "outside"}, "status": status})
    apply(client, "v1", "ServiceAccount", "default")
    # KWOK does not change the address of a pod that has no node.
    apply(
        client,
        "v1",
        "Pod",
        "outside",
        spec={"schedulerName": "none", "containers": [{"name": "a", "image": "a"}]},
    )
    client.resource("v1", "Pod").patch(
        "outside", {"status": {"podIP": address}}, "default", subresource="status"
    )
    port = {"ports": [{"port": ports["service"]}]}
    target = {
        "ip": address,
        "targetRef": {"kind": "Pod", "namespace": "default", "name": "outside"},
    }
    apply(client, "v1", "Service", "outside", spec=port)
    apply(client, "v1", "Endpoints", "outside", subsets=[{"addresses": [target], **port}])


def blocked_proxies(client, address, ports):
    """Sends a request through each proxy, after confirming that its target is still the listener."""
    assert client.resource("v1", "Pod").get("outside", "default")["status"]["podIPs"] == [
        {"ip": address}
    ]
    node = client.resource("v1", "Node").get("outside")["status"]
    assert [entry["address"] for entry in node["addresses"]] == [address]
    assert node["daemonEndpoints"]["kubeletEndpoint"]["Port"] == ports["kubelet"]
    blocked = set()
    for route, path in PROXIES.items():
        # A listener closes the connection without a response.
        with pytest.raises(ApiError) as error:
            client.get(path.format(port=ports[route]))
        if BLOCKED in error.value.message:
            blocked.add(route)
    return blocked


def test_a_twin_proxies_to_no_pod_service_or_node(stack, journal, address, monkeypatch):
    for name in ("NO_PROXY", "no_proxy"):
        monkeypatch.setenv(name, f"{os.environ.get(name, '')},{address}")
    listeners = Listeners(stack, PROXIES, address)
    with control_plane.temporary(journal, LocalProvider().create) as state:
        source = connect(state)
        add_proxy_targets(source, address, listeners.ports)
        assert not blocked_proxies(source, address, listeners.ports)
        snapshot = reader.read(Snapshot(source), "prod")
    assert listeners.drain() == set(PROXIES)
    with provider.temporary_twin(snapshot, journal) as state:
        assert blocked_proxies(connect(state), address, listeners.ports) == set(PROXIES)
    assert not listeners.drain()
