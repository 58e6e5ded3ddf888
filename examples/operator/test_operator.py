"""`pytest` alone runs these, on a local control plane without Docker."""

import threading
from concurrent.futures import ThreadPoolExecutor

import banner_operator
import pytest

from pytest_k8sha import ApiError


@pytest.fixture(scope="session", autouse=True)
def crd(cluster):
    cluster.once("crd", lambda: cluster.wait(cluster.apply("crd.yaml")[0]))


@pytest.fixture
def operator(cluster, namespace):
    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(banner_operator.run, cluster.api_client, namespace, stop)
        yield
        stop.set()
        running.result()  # raises the operator's own error


def banner(text):
    return {
        "apiVersion": "example.com/v1",
        "kind": "Banner",
        "metadata": {"name": "sale"},
        "spec": {"text": text},
    }


def test_the_config_map_follows_its_banner(cluster, apply, operator):
    apply(banner("half price"))
    cluster.wait("configmap/sale", ".data.text=half price")
    apply(banner("sold out"))
    cluster.wait("banner/sale", ".status.observedGeneration=2")
    assert cluster.get("configmap/sale")["data"] == {"text": "sold out"}


def test_a_long_text_is_refused(apply):
    with pytest.raises(ApiError, match="Too long"):
        apply(banner("!" * 81))
