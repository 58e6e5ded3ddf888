"""This test fails: the search finds each flaw that services.py plants."""

from urllib.request import urlopen

import pytest


@pytest.fixture
def url(cluster, apply):
    apply(["flaws.yaml", "k8s.yaml"])
    with cluster.forward("service/frontend") as url:
        yield url


@pytest.mark.k8sha_search(required=["catalog", "prices"], max_timeout=6, recover_within=5)
def test_the_page_shows_the_book(url):
    assert b"Dune" in urlopen(url).read()
