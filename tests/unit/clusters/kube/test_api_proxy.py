"""The proxy is silent about a connection that ends, and reports any other error."""

from contextlib import closing
from types import SimpleNamespace

import pytest
import urllib3
from urllib3.exceptions import ProtocolError

from pytest_k8sha.clusters.kube.api_proxy import ApiProxy


def watch_until(error):
    """Reads a watch that raises an error after one event. The proxy must close the connection."""

    def stream(amt):
        yield b"{}"
        raise error

    response = SimpleNamespace(status=200, headers={}, stream=stream, close=lambda: None)
    proxy = ApiProxy(None, lambda *_, **__: response)
    with closing(proxy), urllib3.PoolManager() as pool, pytest.raises(ProtocolError):
        pool.request("GET", f"{proxy.url}/api/v1/pods", retries=False, timeout=30)


@pytest.mark.parametrize("error", [ProtocolError(), ConnectionResetError()], ids=repr)
def test_a_lost_connection_is_not_reported(error, caplog):
    watch_until(error)

    assert caplog.messages == []


def test_an_unexpected_error_is_reported_without_its_message(caplog):
    watch_until(KeyError("hunter2"))

    assert "KeyError" in caplog.text
    assert "hunter2" not in caplog.text
