"""With --api-only, nothing but the API server gets a connection, whichever library asks for one."""

import asyncio
import json
import socket
import sys
import urllib.request
from contextlib import suppress

import pytest
import urllib3

from pytest_k8sha.clusters.providers.local.components import KUBERNETES
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.errors import ConnectionDisabled
from pytest_k8sha.core.network import api_only, http_request
from pytest_k8sha.core.notifications import delivery, receivers
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.backups.buckets import s3_client
from pytest_k8sha.experiments.probes import one_shot
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.systems.prometheus.sigv4 import Signer
from tests.beside import served
from tests.json_server import JsonServer, client_of


@pytest.fixture
def api():
    with served(JsonServer()) as server:
        yield server


@pytest.fixture
def other():
    with served(JsonServer()) as server:
        yield server


def connect(server):
    with socket.socket() as client:
        client.connect(server.server_address)


def send_datagram(server):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.sendto(b"query", server.server_address)


CLIENTS = {
    "socket": connect,
    "datagram": send_datagram,
    "thread": lambda server: parallel_map(connect, [server], workers=1),
    "getaddrinfo": lambda _: socket.getaddrinfo("localhost", None),
    "gethostbyname": lambda _: socket.gethostbyname("localhost"),
    "asyncio": lambda server: asyncio.run(asyncio.open_connection(*server.server_address)),
    "urllib": lambda server: urllib.request.urlopen(server.url, timeout=10),  # noqa: S310
    "urllib3": lambda server: urllib3.request("GET", server.url),
    "http_request": lambda server: http_request.ask("GET", server.url, timeout=10),
    "probe": lambda server: one_shot.ask([Target(server.url).describe()]),
    "sigv4": lambda server: Signer("eu-west-1").signed(server.url, {}),
    "s3": lambda server: s3_client(server.url, "eu-west-1"),
}


@pytest.mark.parametrize("name", CLIENTS)
def test_another_server_gets_no_connection(name, api, other, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    with api_only.enforced():
        client_of({"server": api.url}, tmp_path).get("/version")

        with pytest.raises(ConnectionDisabled):
            CLIENTS[name](other)

    assert (api.connections, other.connections) == (1, 0)


def test_an_api_server_is_reached_by_its_name(api, tmp_path):
    with api_only.enforced():
        client_of({"server": f"http://LocalHost:{api.server_port}"}, tmp_path).get("/version")

    assert api.paths == ["/version"]


def test_an_address_that_the_kubeconfig_does_not_have_is_refused(api, other, tmp_path):
    with api_only.enforced(), pytest.raises(ConnectionDisabled):
        client_of({"server": api.url}, tmp_path).at(other.url).get("/readyz")


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_the_proxy_leads_only_to_the_api_server(scheme, api, other, tmp_path):
    with api_only.enforced(), served(JsonServer()) as proxy:
        client_of({"server": api.url, "proxy-url": proxy.url}, tmp_path).get("/version")

        with pytest.raises(ConnectionDisabled):
            urllib3.ProxyManager(proxy.url).request("GET", other.url.replace("http", scheme))

    assert proxy.paths == [f"{api.url}/version"]


def test_a_socks_proxy_leads_to_no_other_server(other, monkeypatch):
    with api_only.enforced(), served(JsonServer()) as proxy:
        address = proxy.url.replace("http", "socks5h")
        api_only.allow(address)
        monkeypatch.setattr(http_request, "proxy_of", lambda _: address)

        with pytest.raises(ConnectionDisabled):
            http_request.ask("GET", other.url, timeout=2, use_proxy=True)

    assert proxy.connections == 0


def test_a_login_plugin_runs(api, tmp_path):
    version = "client.authentication.k8s.io/v1beta1"
    credential = json.dumps({"apiVersion": version, "status": {"token": "from-plugin"}})
    user = {"exec": {"apiVersion": version, "command": "echo", "args": [credential]}}

    with api_only.enforced():
        client = client_of({"server": api.url.replace("http", "https")}, tmp_path, user)

        assert client.api_client.configuration.api_key["authorization"] == "Bearer from-plugin"


@pytest.mark.parametrize("arguments", [["helm", "pull"], ["kubectl", "kustomize"], ["new-tool"]])
@pytest.mark.parametrize(
    "start", [processes.start, processes.interactive, lambda argv: processes.run(argv, timeout=10)]
)
def test_a_program_that_may_connect_is_not_started(start, arguments, tmp_path):
    name, *rest = arguments

    with api_only.enforced(), pytest.raises(ConnectionDisabled, match=name):
        start([tmp_path / name, *rest])


def test_a_python_module_that_does_not_enforce_the_option_is_not_started():
    with api_only.enforced(), pytest.raises(ConnectionDisabled):
        processes.run([sys.executable, "-m", "platform"], timeout=10)


def test_programs_have_no_source(other, tmp_path):
    finder = Finder(Settings(tmp_path, tmp_path, mirror=other.url), KUBERNETES.version)

    with api_only.enforced():
        assert finder.ways.of(KUBERNETES, []) == []


def test_a_notification_counts_as_not_delivered(other):
    notification = delivery.Notification("verdict", "a new problem")

    with api_only.enforced():
        (outcome,) = delivery.send(receivers.resolve([other.url]), notification)

    assert api_only.OPTION in outcome.error
    assert other.connections == 0


def test_a_refusal_that_its_caller_reports_is_not_charged_to_the_running_check(other):
    with api_only.enforced():
        with api_only.reported_by_caller(), suppress(ConnectionDisabled):
            connect(other)

        assert api_only.take_refusal() is None


def test_the_option_ends_with_its_block(other):
    with api_only.enforced(), pytest.raises(ConnectionDisabled):
        connect(other)

    assert http_request.ask("GET", other.url, timeout=10).status == 200
