"""Two names of one cluster: told by what the cluster says of itself, and never by what is not known."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.identity import DuplicateCluster, distinct, duplicates
from pytest_k8sha.core.errors import Inconclusive


def clusters(**uids: str) -> Any:
    return {
        name: SimpleNamespace(capabilities=SimpleNamespace(uid=uid)) for name, uid in uids.items()
    }


def test_each_twin_is_reported_with_the_first_name() -> None:
    """Three names of one cluster are two twins; names whose cluster is not known are no twins."""
    uids = {"a": "1", "b": "2", "c": "1", "d": "", "e": "", "f": "1"}
    assert duplicates(uids) == {"c": "a", "f": "a"}


def test_what_must_be_distinct() -> None:
    """A twin is refused by its name; a cluster that does not say which one it is proves nothing."""
    distinct(clusters(east="1", west="2"))
    with pytest.raises(DuplicateCluster, match="west is the same cluster as east"):
        distinct(clusters(east="1", west="1"))
    with pytest.raises(Inconclusive, match="whether west is a distinct cluster"):
        distinct(clusters(east="1", west=""))
