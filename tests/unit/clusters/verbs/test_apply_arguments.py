"""No argument of `apply` is ignored silently, and calls that can be correct keep working."""

from __future__ import annotations

import gzip
import warnings

import pytest

from pytest_k8sha.clusters.verbs import sources
from pytest_k8sha.clusters.verbs.apply_arguments import check_effect
from pytest_k8sha.core.errors import UsageError


@pytest.fixture
def read(tmp_path):
    (tmp_path / "empty.yaml").write_text("# nothing yet\n")
    (tmp_path / "flags.yaml").write_text(
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: flags}, data: {colour: '${colour}'}}"
    )
    return lambda source, **values: sources.read(
        source, folders=[tmp_path], namespace=str, values=values, check_arguments=True
    )


def test_a_used_value_gives_no_warning(read, recwarn):
    (flags,) = read("flags.yaml", colour="")

    assert flags["data"] == {"colour": ""}
    assert not recwarn


@pytest.mark.parametrize("name", ["namspace", "name_space", "color"])
def test_a_misspelt_argument_is_refused(read, name):
    with pytest.raises(UsageError) as refusal:
        read("flags.yaml", **{name: "shop"})

    assert refusal.value.value == name


@pytest.mark.parametrize("action", ["always", "error"])
def test_an_unused_value_only_warns_whatever_the_filter(read, recwarn, action):
    warnings.simplefilter(action)

    assert read("flags.yaml", colour="red", name="shop")
    assert recwarn.pop(UserWarning).filename == __file__


@pytest.mark.parametrize("source", [[], "empty.yaml"])
def test_an_apply_of_nothing_warns(read, source):
    with pytest.warns(UserWarning, match="no object"):
        assert read(source) == []


def test_a_value_is_used_if_a_chart_or_its_dependency_mentions_it(tmp_path):
    (tmp_path / "values.yaml").write_text("namespaces: []")
    (tmp_path / "cache.tgz").write_bytes(gzip.compress(b".Values.global.zone" * 20))

    with pytest.warns(UserWarning, match=": replcas$"):
        check_effect([{"kind": "Pod"}], ["namespaces", "global", "replcas"], [tmp_path])
