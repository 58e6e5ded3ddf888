"""Reports find groups of checks by what the checks declare."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.declaration import check
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import UsageError


def test_each_tag_has_a_check():
    """An answer that depends on an empty group could not fail."""
    assert [tag for tag in Tag if not prefixes_of(tag)] == []


def test_a_group_has_the_checks_of_its_tags_and_its_topics():
    assert prefixes_of(Tag.NETWORK_PROBE, "TEN-MSH-") == ("TEN-NET-002", "TEN-NET-016", "TEN-MSH-")


def test_an_unknown_tag_is_refused():
    with pytest.raises(UsageError):
        check("AVL-WRK-900", "A title", severity="low", impact="observe", tags=["real-los"])
