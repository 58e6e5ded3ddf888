from urllib.request import urlopen

import pytest


@pytest.fixture
def url(cluster, apply):
    apply("k8s.yaml")
    with cluster.forward("service/frontend") as url:
        yield url


@pytest.mark.k8sha_search(required=["catalog", "prices"])
def test_the_page_shows_the_book(url):
    assert b"Dune" in urlopen(url).read()
