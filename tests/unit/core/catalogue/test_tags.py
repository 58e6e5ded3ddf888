"""Reports find groups of checks by what the checks declare."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import pytest_k8sha
from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.declaration import check
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import UsageError


def test_each_tag_has_a_check():
    """An answer that depends on an empty group could not fail."""
    assert [tag for tag in Tag if not prefixes_of(tag)] == []


def test_a_tag_that_stands_for_one_check_has_no_other():
    names = set()
    for path in Path(pytest_k8sha.__file__).parent.rglob("*.py"):
        names.update(re.findall(r"check_with\(Tag\.(\w+)\)", path.read_text("utf-8")))

    assert names
    assert [name for name in names if len(prefixes_of(Tag[name])) != 1] == []


def test_a_group_has_the_checks_of_its_tags_and_its_topics():
    assert prefixes_of(Tag.NETWORK_PROBE, "TEN-MSH-") == ("TEN-NET-002", "TEN-NET-016", "TEN-MSH-")


def test_an_unknown_tag_is_refused():
    with pytest.raises(UsageError):
        check("AVL-WRK-900", "A title", severity="low", impact="observe", tags=["real-los"])
