"""A reader finds the whole declaration of a bundled check above its function."""

import re
from importlib.util import find_spec
from pathlib import Path

import pytest

from pytest_k8sha.core.catalogue.check_index import bundled_checks, function_of
from pytest_k8sha.systems.consul import entry_checks


def test_each_check_uses_a_documented_decorator():
    modules = {function_of(check_id).partition(":")[0] for check_id in bundled_checks()}

    declared = set()
    for module in modules:
        source = Path(find_spec(module).origin).read_text("utf-8")
        declared.update(re.findall(r'(?m)^@(?:resource_)?check\(\s*"([^"]+)"', source))

    assert declared == set(bundled_checks())


def test_pytest_locates_a_resource_check_at_its_function(request):
    item = pytest.Function.from_parent(
        request.node.parent, name="test_exports", callobj=entry_checks.check_exports
    )

    path, _, _ = item.reportinfo()

    assert path == Path(entry_checks.__file__)
