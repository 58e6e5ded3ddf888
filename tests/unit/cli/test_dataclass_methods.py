"""A dataclass whose methods are compiled on first use behaves like any other."""

from __future__ import annotations

import copy
import dataclasses
import pprint
import sys
from inspect import isfunction, signature

import pytest

from pytest_k8sha.cli import dataclass_methods

pytestmark = pytest.mark.skipif(
    sys.version_info >= (3, 13), reason="it compiles all methods of a class at once"
)


@pytest.fixture(autouse=True)
def deferred(monkeypatch):
    monkeypatch.setattr(dataclasses, "_create_fn", dataclasses._create_fn)  # restores it afterwards
    dataclass_methods.defer()


def define(module="pytest_k8sha.cli.dataclass_methods", **options):
    class Zone:
        """A failure domain."""

        __module__ = module
        name: str
        nodes: tuple[str, ...] = dataclasses.field(default_factory=tuple)

    return dataclasses.dataclass(**options)(Zone)


def compiled(cls):
    return {
        name
        for name in ("__init__", "__eq__", "__hash__", "__setattr__")
        if isfunction(vars(cls).get(name))
    }


def test_only_the_methods_that_are_used_are_compiled():
    zone = define(frozen=True)
    assert compiled(zone) == set()
    zone("a")
    assert compiled(zone) == {"__init__"}


def test_the_classes_of_other_packages_are_left_alone():
    assert compiled(define("dataclasses", frozen=True)) == {
        "__init__",
        "__eq__",
        "__hash__",
        "__setattr__",
    }


@pytest.mark.parametrize("slots", [False, True])
def test_the_methods_work_through_a_subclass_and_its_base(slots):
    base = define(frozen=True, order=True, slots=slots)
    for zone in (type("Derived", (base,), {}), base):
        assert list(signature(zone).parameters) == ["name", "nodes"]
        assert zone("a") == zone("a", ()) == copy.copy(zone("a")) != zone("b")
        assert len({zone("a"), zone("a"), zone("b")}) == 2
        assert zone("a") < dataclasses.replace(zone("a"), name="b")
        assert repr(zone("a")).endswith("(name='a', nodes=())")
        assert pprint.pformat(zone("a"), width=5).count("\n") == 1
        with pytest.raises(dataclasses.FrozenInstanceError):
            zone("a").name = "b"
        with pytest.raises(TypeError, match=r"Zone\.__init__"):
            zone()
