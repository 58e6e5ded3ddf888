"""The tables of earlier releases, derived from the declarations of the checks."""

from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules import catalogue, permissions
from pytest_k8sha.rules.check_index import bundled_checks

READS = tuple(
    (group, " ".join(resources), suite)
    for suite in catalogue.SUITES.values()
    for group, resources in permissions.readable([suite]).items()
)


def _lint_rules(suite: str) -> dict[str, dict[str, object]]:
    rules = {spec.id: spec.on_manifests for spec in bundled_checks().values() if spec.on_manifests}
    files = {
        path.name: catalogue.ID_PATTERN.findall(path.read_text())
        for path in bundled("suites", suite).glob("*.py")
    }
    return {
        name: {id_: rules[id_] for id_ in ids if id_ in rules}
        for name, ids in files.items()
        if rules.keys() & ids
    }


AVAILABILITY = _lint_rules("availability")
TENANCY = _lint_rules("tenancy")
SUITES = {"availability": AVAILABILITY, "tenancy": TENANCY}
