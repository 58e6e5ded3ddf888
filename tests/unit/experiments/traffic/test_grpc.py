"""gRPC traffic against a server of grpcio: what counts as a success, how gRPC is detected, and the remedies."""

from __future__ import annotations

import asyncio
import http.server
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.probes import one_shot
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import HEALTH_CHECK, Target
from pytest_k8sha.experiments.traffic import grpc_detection

TIMEOUT = 60.0
GET = "/shop.Catalog/Get"
SERVING = b"\x08\x01"
NOT_SERVING = b"\x08\x02"


@pytest.fixture
def servers():
    """The gRPC servers of a test."""
    started = []
    yield started
    for server in started:
        server.stop(0).wait(TIMEOUT)


@pytest.fixture
def serve(servers):
    """Starts a gRPC server with one method, and returns its address."""

    def start(path, function, credentials=None, **options):
        _, service, method = path.split("/")
        methods = {method: grpc.unary_unary_rpc_method_handler(function)}
        handler = grpc.method_handlers_generic_handler(service, methods)
        server = grpc.server(ThreadPoolExecutor(2), [handler], **options)
        if credentials:
            port = server.add_secure_port("127.0.0.1:0", credentials)
        else:
            port = server.add_insecure_port("127.0.0.1:0")

        server.start()
        servers.append(server)
        return f"127.0.0.1:{port}"

    return start


@pytest.fixture
def web():
    """The address of an HTTP/1 server."""
    with http.server.HTTPServer(("127.0.0.1", 0), http.server.SimpleHTTPRequestHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def ask(url, **options):
    (replies,) = one_shot.ask([Target(url, **options).describe()], timeout=TIMEOUT)
    return replies.worst


def remedy(url):
    return grpc_detection.remedy(Target(url), is_service=False, timeout=TIMEOUT)


@pytest.mark.parametrize(
    ("response", "outcome"),
    [
        (SERVING, RequestOutcome.OK),
        (NOT_SERVING, RequestOutcome.ERROR),
        (b"", RequestOutcome.ERROR),
    ],
)
def test_only_serving_is_healthy(serve, response, outcome):
    address = serve(HEALTH_CHECK, lambda *_: response)
    assert ask(f"grpc://{address}").outcome is outcome


def test_each_error_status_is_a_failure_without_the_servers_message(serve):
    address = serve(
        GET, lambda name, context: context.abort(grpc.StatusCode[name.decode()], "secret")
    )

    for code in set(grpc.StatusCode) - {grpc.StatusCode.OK}:
        result = ask(f"grpc://{address}{GET}", request=code.name.encode())
        assert result.outcome is RequestOutcome.ERROR
        assert code.name in result.detail
        assert "secret" not in repr(result)


@pytest.mark.parametrize("compression", list(grpc.Compression))
def test_a_method_gets_the_request_and_the_metadata(serve, compression):
    """Without compression, the response exceeds the default flow-control window."""

    def echo(request, context):
        user = dict(context.invocation_metadata())["x-user"]
        return request * 200_000 + user.encode()

    address = serve(GET, echo, compression=compression)
    options = {"request": b"Dune", "headers": {"X-User": "Ann"}}

    assert ask(f"grpc://{address}{GET}", expect="DuneAnn", **options).outcome is RequestOutcome.OK
    assert ask(f"grpc://{address}{GET}", expect="Emma", **options).outcome is RequestOutcome.WRONG


def test_tls_verifies_the_certificate(serve, tmp_path):
    authority = Authority.create("test")
    pair = authority.issue("server", hosts=("127.0.0.1",))
    credentials = grpc.ssl_server_credentials([(pair.key.encode(), pair.cert.encode())])
    address = serve(HEALTH_CHECK, lambda *_: SERVING, credentials)
    ca = tmp_path / "ca.crt"
    ca.write_text(authority.pair.cert)

    assert ask(f"grpcs://{address}", ca=ca).outcome is RequestOutcome.OK
    assert ask(f"grpcs://{address}").outcome is RequestOutcome.ERROR


@pytest.mark.parametrize("is_graceful", [True, False])
def test_a_call_survives_only_a_graceful_shutdown(serve, servers, is_graceful):
    def shut_down(_request, context):
        cancelled = threading.Event()
        context.add_callback(cancelled.set)
        servers[0].stop(TIMEOUT if is_graceful else 0)
        if not is_graceful:
            cancelled.wait(TIMEOUT)
        return b""

    result = ask(f"grpc://{serve(GET, shut_down)}{GET}")
    assert (result.outcome is RequestOutcome.OK) == is_graceful


def test_the_standby_answers_for_a_server_that_is_down(serve, servers):
    primary = Target(f"grpc://{serve(HEALTH_CHECK, lambda *_: SERVING)}").describe()
    standby = Target(f"grpc://{serve(HEALTH_CHECK, lambda *_: SERVING)}").describe()
    servers[0].stop(0).wait(TIMEOUT)
    config = primary | {
        "cluster": "east",
        "timeout": TIMEOUT,
        "standby": standby | {"cluster": "west"},
    }

    (replies,) = one_shot.ask([config], timeout=TIMEOUT)

    assert (replies.worst.outcome, replies.worst.instance) == (RequestOutcome.OK, "west")


def test_the_remedies_lead_from_http_to_a_method_that_answers(serve):
    """The server has no health service."""
    address = serve(GET, lambda *_: b"")

    assert f"grpc://{address}" in remedy(f"http://{address}/")
    assert "/PACKAGE.SERVICE/METHOD" in remedy(f"grpc://{address}")
    assert ask(f"grpc://{address}{GET}").outcome is RequestOutcome.OK


def test_an_http_server_is_not_taken_for_grpc(web):
    assert ask(f"grpc://{web}").outcome in {RequestOutcome.ERROR, RequestOutcome.RESET}
    assert remedy(f"http://{web}/absent") == ""


def test_http_stays_where_it_works_unless_a_method_is_named(serve, web):
    """Two servers stand for one that answers both protocols. The choice also works inside an async test."""
    address = serve(GET, lambda *_: b"")

    async def scheme(http_address, path):
        targets = Target(f"http://{http_address}"), Target(f"grpc://{address}{path}")
        chosen = grpc_detection.choose(*targets, timeout=TIMEOUT, settle=TIMEOUT)
        return chosen.describe()["kind"]

    assert asyncio.run(scheme(address, "")) == "grpc"
    assert asyncio.run(scheme(web, "")) == "http"
    assert asyncio.run(scheme(web, "/api/books")) == "http"
    assert asyncio.run(scheme(web, GET)) == "grpc"


@pytest.mark.parametrize(
    ("port", "is_grpc"),
    [
        ({"name": "grpc"}, True),
        ({"name": "otlp-grpc"}, True),
        ({"name": "api", "appProtocol": "grpc"}, True),
        ({"name": "grpc-web"}, False),
        ({}, False),
    ],
)
def test_a_service_port_declares_grpc(port, is_grpc):
    assert grpc_detection.is_declared(port) == is_grpc


def test_only_a_probe_on_the_target_port_counts():
    """Its service is the subject of the health check."""
    probe = {"port": 5000, "service": "shop"}
    container = {
        "ports": [{"name": "api", "containerPort": 5000}],
        "livenessProbe": {"grpc": probe},
    }
    pods = [{"spec": {"containers": [{}, container]}}]

    assert grpc_detection.find_probe({"port": 80, "targetPort": "api"}, pods) == probe
    assert grpc_detection.find_probe({"port": 5000, "targetPort": 8080}, pods) is None
    assert grpc_detection.health_request(probe) == b"\x0a\x04shop"


@pytest.mark.parametrize(
    ("url", "options"),
    [
        ("grpc://shop/healthz", {}),
        ("grpc://shop", {"request": "text"}),
        ("grpc://shop", {"request": bytes(16_001)}),
        ("grpc://shop", {"instance": "body"}),
        ("grpc://shop", {"expect": "{nonce}"}),
        ("http://shop", {"request": b"Dune"}),
    ],
)
def test_options_that_cannot_apply_are_rejected(url, options):
    with pytest.raises(UsageError):
        Target(url, **options)
