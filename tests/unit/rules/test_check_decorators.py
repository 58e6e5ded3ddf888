"""A reader finds the whole declaration of a bundled check above its function."""

import re
from importlib.util import find_spec
from pathlib import Path

from pytest_k8sha.rules.check_index import bundled_checks, function_of


def test_each_check_uses_a_documented_decorator():
    modules = {function_of(check_id).partition(":")[0] for check_id in bundled_checks()}

    declared = set()
    for module in modules:
        source = Path(find_spec(module).origin).read_text("utf-8")
        declared.update(re.findall(r'(?m)^@(?:resource_)?check\(\s*"([^"]+)"', source))

    assert declared == set(bundled_checks())
