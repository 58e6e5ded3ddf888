"""The client meets the demands of hosted servers and gateways, and shows no secret when they refuse it."""

import hashlib
import hmac
import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, quote, unquote, urlencode

import pytest
from pydantic import ValidationError

from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.experiments.probes.metric_sources import MetricsServer
from pytest_k8sha.systems.prometheus import peaks
from tests.beside import served

ONE_SERIES = {
    "status": "success",
    "data": {"resultType": "vector", "result": [{"metric": {}, "value": [0, "1"]}]},
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self)
        self.send_response(self.server.status)
        self.end_headers()
        self.wfile.write(self.server.text.encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setenv("SECRET", "hunter2")
    with served(HTTPServer(("127.0.0.1", 0), Handler)) as running:
        running.url = f"http://127.0.0.1:{running.server_port}"
        running.requests = []
        running.status = 200
        running.text = json.dumps(ONE_SERIES)
        yield running


@pytest.fixture
def no_aws_login(monkeypatch, tmp_path):
    """The SDK finds none of the user's credentials, and asks no metadata service."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "BOTO_CONFIG"):
        monkeypatch.setenv(name, str(tmp_path / "none"))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


@pytest.fixture
def aws_login(no_aws_login, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "key")
    monkeypatch.setenv("AWS_SESSION_TOKEN", "hunter2")


def read(server, *keys):
    option = ",".join([f"prod=context,prometheus={server.url}", *keys])
    cluster = from_options([option], Registry()).clusters["prod"]
    return peaks.read(cluster.provider_options(Registry()))


def test_each_query_names_its_metrics_as_the_service_of_google_demands(server):
    assert read(server).days == peaks.DAYS
    assert not [request.path for request in server.requests if "__name__" in unquote(request.path)]


def test_the_keys_of_a_cluster_set_headers_and_basic_authentication(server):
    login = "prometheus_username=123,prometheus_password=env:SECRET"
    read(server, login, "prometheus_headers=X-Scope-OrgID=shop+X-Api-Key=env:SECRET")

    sent = dict(server.requests[-1].headers)
    expected = {
        "Authorization": "Basic MTIzOmh1bnRlcjI=",
        "X-Scope-OrgID": "shop",
        "X-Api-Key": "hunter2",
    }
    assert expected.items() <= sent.items()


def test_two_tenants_of_a_server_in_a_plan_are_queried_separately(server):
    tenants = {
        MetricsServer(url=server.url, system="thanos", headers={"X-Scope-OrgID": name})
        for name in "aba"
    }
    for tenant in tenants:
        tenant.connect().evaluate("up")

    assert sorted(request.headers["X-Scope-OrgID"] for request in server.requests) == ["a", "b"]


def test_the_proxy_of_the_environment_is_used(server, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", server.url)
    # Loopback addresses bypass a proxy, and a test uses no other.
    monkeypatch.setattr("pytest_k8sha.core.network.proxies._is_excepted", lambda *_: False)

    MetricsServer(url=server.url).connect().evaluate("up")

    assert server.requests[0].path == f"{server.url}/api/v1/query?query=up"


@pytest.mark.usefixtures("aws_login")
@pytest.mark.parametrize(
    "keys",
    [
        "prometheus_token=env:SECRET",
        "prometheus_username=me,prometheus_password=env:SECRET",
        "prometheus_headers=X-Api-Key=env:SECRET",
        "prometheus_sigv4_region=eu-west-1",
    ],
)
def test_a_refusal_shows_the_reason_without_the_secret(server, keys):
    server.status = 401
    server.text = "no org id\nfor hunter2"

    assert "no org id for [redacted]" in read(server, keys).unavailable


@pytest.mark.parametrize("is_partial", [True, False])
def test_a_partial_response_of_victoria_metrics_is_not_used(server, is_partial):
    server.text = json.dumps(ONE_SERIES | {"isPartial": is_partial})
    assert read(server).has_failed is is_partial


@pytest.mark.parametrize(
    "keys",
    [
        "prometheus_username=me,prometheus_password=hunter2",
        "prometheus_username=me",
        "prometheus_headers=Authorization=hunter2",
        "prometheus_headers=X-Api-Key: hunter2",
        "prometheus_token=env:SECRET,prometheus_sigv4_region=eu-west-1",
    ],
)
def test_invalid_keys_are_refused_and_not_shown(server, keys):
    with pytest.raises(UsageError) as raised:
        read(server, keys)

    assert "hunter2" not in str(raised.value)


def test_a_header_cannot_have_a_second_line(server):
    with pytest.raises(ValidationError):
        MetricsServer(url=server.url, headers={"X-Tenant": "a\r\nX-Other: b"})


@pytest.mark.usefixtures("no_aws_login")
def test_no_unsigned_request_is_sent_without_aws_credentials(server):
    with pytest.raises(Inconclusive):
        MetricsServer(url=server.url, sigv4Region="eu-west-1").connect().evaluate("up")

    assert not server.requests


@pytest.mark.usefixtures("aws_login")
def test_the_signature_matches_the_request_that_arrives(server):
    MetricsServer(url=server.url, sigv4Region="eu-west-1").connect().evaluate('up{a=~"b c"} + 1')

    (request,) = server.requests
    assert request.headers["Authorization"].endswith(f"Signature={signature_of(request)}")


def signature_of(request):
    """Computes SigV4 as a server does, without the SDK."""
    path, _, query = request.path.partition("?")
    query = urlencode(sorted(parse_qsl(query)), quote_via=quote)
    names = ["host", "x-amz-date", "x-amz-security-token"]
    headers = "".join(f"{name}:{request.headers[name]}\n" for name in names)
    canonical = "\n".join(
        ["GET", path, query, headers, ";".join(names), hashlib.sha256().hexdigest()]
    )

    time = request.headers["X-Amz-Date"]
    scope = [time[:8], "eu-west-1", "aps", "aws4_request"]
    digest = hashlib.sha256(canonical.encode()).hexdigest()
    text = "\n".join(["AWS4-HMAC-SHA256", time, "/".join(scope), digest])

    key = b"AWS4key"
    for part in (*scope, text):
        key = hmac.digest(key, part.encode(), "sha256")
    return key.hex()
