"""The tables of earlier releases, derived from the declarations of the checks."""

from pathlib import Path

from pytest_k8sha.core import renamed_tests
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules import catalogue, permissions
from pytest_k8sha.rules.check_index import bundled_checks
from pytest_k8sha.rules.system_checks import built_in_nodes

READS = tuple(
    (group, " ".join(resources), suite)
    for suite in catalogue.SUITES.values()
    for group, resources in permissions.readable([suite]).items()
)


def _lint_rules(suite: str) -> dict[str, dict[str, object]]:
    """Returns the rules that the linter runs, by the suite's file that lists them and by id."""
    rules = {spec.id: spec.on_manifests for spec in bundled_checks().values() if spec.on_manifests}

    by_file: dict[str, dict[str, object]] = {}
    for check_id, node in built_in_nodes([bundled("suites", suite)]).items():
        if check_id in rules:
            file = renamed_tests.earlier_path(Path(node.rpartition("::")[0]))
            by_file.setdefault(file.name, {})[check_id] = rules[check_id]
    return by_file


AVAILABILITY = _lint_rules("availability")
TENANCY = _lint_rules("tenancy")
SUITES = {"availability": AVAILABILITY, "tenancy": TENANCY}
