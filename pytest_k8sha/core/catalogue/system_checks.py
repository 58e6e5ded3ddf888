"""The checks of outside systems.

The test files in ``suites/`` include the checks of the built-in systems. ``suites/SUITE/test_systems.py`` adds those
of third-party systems, so pytest and every subcommand find them in the same way.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from pytest_k8sha.core.catalogue import index_file
from pytest_k8sha.core.catalogue.declaration import SUITES, Catalogue, CheckSpec, include, spec_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.registry import ExtensionPoint, System, has_third_party_systems, systems
from pytest_k8sha.core.settings import bundled

CheckFunction = Callable[..., Any]

CHECKS: ExtensionPoint[CheckFunction] = ExtensionPoint("Check")

INDEX_FILE = "test_systems.py"
"""The file of each suite that holds the third-party checks."""

SYSTEM_ABSENT = "system-absent"
"""The ``cause`` of a result that was not evaluated because its system is not on the cluster."""


def built_in_ids() -> set[str]:
    """Returns the ids of the built-in checks."""
    return set(built_in_nodes([bundled("suites")]))


def built_in_nodes(folders: Iterable[Path]) -> dict[str, str]:
    """Returns the node id of each built-in check in these folders of the bundled suites, and imports none."""
    suites = bundled("suites")

    nodes = {}
    for folder in folders:
        prefix = f"{folder.resolve()}/"
        for check_id, relative in index_file.read()["nodes"].items():
            node = f"{suites}/{relative}"
            if node.startswith(prefix):
                nodes[check_id] = f"{folder}/{node.removeprefix(prefix)}"
    return nodes


def bundled_nodes(suites: Collection[Path]) -> dict[str, str]:
    """Like `built_in_nodes` for the folders of whole suites, and with the checks of third-party systems."""
    nodes = built_in_nodes(suites)
    if has_third_party_systems():
        nodes |= Catalogue.of(suite / INDEX_FILE for suite in suites).nodes
    return nodes


def checks_by_id() -> Mapping[str, tuple[System, CheckFunction]]:
    """Returns the checks of all installed systems by id, each with its system.

    Raises `UsageError` for a function without ``@check``, an id whose prefix names no suite, and a duplicate id.
    """
    return _checks_by_id(systems())


@cache
def _checks_by_id(installed: tuple[System, ...]) -> Mapping[str, tuple[System, CheckFunction]]:
    has_third_party = not all(system.built_in for system in installed)
    reserved = built_in_ids() if has_third_party else set()

    checks: dict[str, tuple[System, CheckFunction]] = {}
    for system, function in CHECKS.items():
        check_id = _validated_id(system, function)
        if check_id in reserved and not system.built_in:
            raise _duplicate_id(check_id, system, "pytest-k8sha")
        if check_id in checks:
            other, _ = checks[check_id]
            raise _duplicate_id(check_id, system, f"the system {other.name}")

        checks[check_id] = system, function
    return checks


def _validated_id(system: System, function: CheckFunction) -> str:
    spec = spec_of(function)
    if spec is None:
        raise UsageError(
            f"CHECKS of the system {system.name} contains an item that is not a check",
            value=getattr(function, "__name__", repr(function)),
            remedy="decorate the function with @check",
        )

    if spec.id[:3] not in SUITES:
        message = (
            f"a check id of the system {system.name} does not start with the prefix of a suite"
        )
        raise UsageError(message, value=spec.id, allowed=SUITES)
    return spec.id


def _duplicate_id(check_id: str, system: System, first_owner: str) -> UsageError:
    return UsageError(
        f"two checks share an id: one of {first_owner} and one of the system {system.name}",
        value=check_id,
        remedy=f"change the id in {system.package}, or uninstall that package",
    )


def third_party_checks() -> dict[str, CheckFunction]:
    """Returns the checks of the installed systems that are not built in, by id. Raises like `checks_by_id`."""
    if not has_third_party_systems():
        return {}  # the usual case, which imports no system
    return {
        check_id: function
        for check_id, (system, function) in checks_by_id().items()
        if not system.built_in
    }


FAMILIES = {
    "any:service_meshes": "ServiceMesh",
    "any:network_components": "NetworkAddon.components",
    "any:flow_relays": "NetworkAddon.flow_relay",
}
"""The requirements that any system of a family meets, each with the extension point that lists the family."""


def alternatives(requirement: str) -> list[str]:
    """Returns the API groups that meet a requirement of `FAMILIES`; an empty list for any other requirement."""
    if requirement not in FAMILIES:
        return []
    return [item.api_group for item in ExtensionPoint[Any](FAMILIES[requirement])]


def api_groups(spec: CheckSpec, function: str = "") -> set[str]:
    """Returns the API groups that show whether the system of a check is on a cluster.

    These are the groups of the kinds that the check requires, or else those that its system reads. Empty for a check of
    the core that requires no kind. With ``function``, the ``MODULE:NAME`` of a bundled check, no checks are imported.
    """
    groups: set[str] = set()
    for need in spec.requires:
        groups.update(alternatives(need))
    if groups:
        return groups

    kinds = [need for need in spec.requires if need.startswith("kind:")]
    if kinds:
        return {kind.partition(".")[2] for kind in kinds}

    system = _system_of(spec, function)
    if not system:
        return set()
    return {rule.api_group for rule in system.reads}


def _system_of(spec: CheckSpec, function: str) -> System | None:
    """Returns the system that provides a check; None for a check of the core."""
    if not function:
        system, _ = checks_by_id().get(spec.id, (None, None))
        return system

    for system in systems():
        if function.startswith(f"{system.package}."):
            return system
    return None


def omitted(results: Collection[Mapping[str, Any]]) -> list[bool]:
    """Returns for each result of a record whether summaries and reports omit it, because its system is not on the
    cluster. A result stays if the user selected its check by id, or if nothing was evaluated on its cluster."""
    evaluated = {
        result["cluster"] for result in results if result["verdict"] != Verdict.NOT_EVALUATED
    }
    return [
        result["verdict"] == Verdict.NOT_EVALUATED
        and result.get("cause") == SYSTEM_ABSENT
        and not result.get("selected")
        and result["cluster"] in evaluated
        for result in results
    ]


def third_party_tests(suite: str, module: str) -> dict[str, CheckFunction]:
    """Returns the third-party checks of a suite as test functions of the test module ``module``, by test name.

    The test for AVL-ABC-001 is ``test_avl_abc_001``, so its node id is unique and never changes.
    """
    tests = {}
    for check_id, function in sorted(third_party_checks().items()):
        if SUITES[check_id[:3]] == suite:
            test = include(function)
            test.__module__ = module
            tests[f"test_{check_id.lower().replace('-', '_')}"] = test
    return tests
