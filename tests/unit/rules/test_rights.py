"""The role that `k8sha rbac` prints: it allows what the checks read, and nothing that changes a cluster."""

from __future__ import annotations

import importlib
import json
import re
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner, Result

from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.spec import PersonaSpec
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.guard import CONNECTING, Target
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.rules import permissions
from pytest_k8sha.rules.catalogue import SUITES, Catalogue
from pytest_k8sha.rules.check_index import function_of
from pytest_k8sha.rules.tenancy import template
from pytest_k8sha.rules.tenancy.discovery import mapping
from pytest_k8sha.rules.tenancy.failure_state import object_summary
from pytest_k8sha.rules.tenancy.permissions.access import HARMLESS, Pair, Rule
from pytest_k8sha.suites.tenancy.rbac import visibility
from pytest_k8sha.systems.longhorn.checks import LONGHORN
from pytest_k8sha.systems.minio.checks import MINIO
from pytest_k8sha.systems.rook.checks import CEPH
from tests.unit.test_architecture import NAMES, imports

ROOT = Path(__file__).parents[3]
NAMES_OF_SUITES = list(SUITES.values())

READ = re.compile(
    r'(?:snapshot\.list|listed)\(\s*([^,()]+), "([A-Z]\w+)"\)'
    r'|resource\(\s*([^,()]+), "([A-Z]\w+)"\)\.(?:list|find|get)\('
)
"""A request that reads a kind, such as ``cluster.resource("v1", "Node").list(``."""

OTHER_WAYS = re.compile(
    r"pytest_k8sha\.(plugin|faults\.chaos|clusters(?!\.kube|\.verbs)|disaster_recovery\.(backup|failover)"
    r"|rules\.(catalogue|judge|denial|mutants|permissions|system_checks))\b"
)
"""Packages that many modules import, and whose readings belong to other impacts or to each suite alike."""


def role(*words: str) -> dict[str, Any]:
    done = invoke("rbac", *words)
    assert done.exit_code == 0, done.output
    manifest: dict[str, Any] = yaml.safe_load(done.output)
    return manifest


def invoke(*words: str) -> Result:
    return CliRunner().invoke(app, [*words])


def allows(suite: str, group: str | None, resource: str) -> bool:
    """Whether the role of a suite may list a resource; without a group, that of any group."""
    granted = permissions.readable([suite])
    return any(
        {resource, "*"} & set(granted.get(name, ()))
        for name in (granted if group is None else [group])
    )


def plural(kind: str) -> str:
    return plural_of(kind).lower()


@cache
def observing(suite: str) -> frozenset[str]:
    """The modules that the files with a suite's read-only checks and its fixtures lead to."""
    catalogue = Catalogue.of([ROOT / "suites" / suite])
    files = {
        ROOT / "suites" / catalogue.places[check]
        for check, spec in catalogue.checks.items()
        if spec.impact == Impact.OBSERVE
    }
    files |= set((ROOT / "suites" / suite).glob("conftest.py"))
    waiting = [name for path in files for name, _, typing_only in imports(path) if not typing_only]
    in_files = [
        check for check, place in catalogue.places.items() if ROOT / "suites" / place in files
    ]
    waiting += [function_of(check).partition(":")[0] for check in in_files]
    reached: set[str] = set()
    while waiting:
        name = waiting.pop()
        if name in reached or name not in NAMES or name == "pytest_k8sha" or OTHER_WAYS.match(name):
            continue
        reached.add(name)
        waiting += [
            imported for imported, _, typing_only in imports(NAMES[name]) if not typing_only
        ]
    return frozenset(reached)


def readings(name: str) -> set[tuple[str | None, str]]:
    """API group and resource of each kind that a module reads by its name. The group is None where a variable holds
    it."""
    module = vars(importlib.import_module(name))
    pairs = set()
    for match in READ.finditer(NAMES[name].read_text()):
        version, kind = match[1] or match[3], match[2] or match[4]
        try:
            group = str(eval(version, module)).rpartition("/")[0]  # noqa: S307 - a constant of our own module
        except NameError:
            group = None
        pairs.add((group, plural(kind)))
    return pairs


@pytest.mark.parametrize("suite", NAMES_OF_SUITES)
def test_the_role_of_a_suite_allows_what_its_checks_read(suite: str) -> None:
    """Each kind that the modules of the read-only checks list by name is in the table."""
    read = {(module, *pair) for module in observing(suite) for pair in readings(module)}
    assert read
    missing = {
        f"{module} reads {resource}.{group}"
        for module, group, resource in read
        if not allows(suite, group, resource)
    }
    assert not missing, f"add to `reads` of the {suite} check: " + "; ".join(sorted(missing))


def test_the_role_allows_the_lists_that_prove_a_denial() -> None:
    """TEN-VIS-001 and -002 first list each kind as the administrator: without that right they are inconclusive."""
    proofs = {*visibility.LISTS, *visibility.NEIGHBOUR_LISTS, *HARMLESS}
    assert not [pair for pair in proofs if not allows("tenancy", *pair)]


def test_the_role_allows_the_storage_systems_that_are_judged() -> None:
    """Each storage system's kinds are readable."""
    systems = {
        (system.api_version.partition("/")[0], plural(system.kind))
        for system in (*CEPH, *LONGHORN, *MINIO)
    }
    assert systems
    assert not [pair for pair in systems if not allows("availability", *pair)]


@pytest.mark.parametrize("suite", NAMES_OF_SUITES)
def test_a_diagnosis_can_be_read_in_each_suite(suite: str) -> None:
    """What a failed check shows of its namespaces is readable; Secrets only where the suite reads them itself."""
    targets = [Target.of(path.format("shop")) for _, path, _ in object_summary.NAMESPACED]
    unreadable = {
        target.resource for target in targets if not allows(suite, target.group, target.resource)
    }
    assert unreadable == ({"secrets"} if suite == "failover" else set())


def test_the_role_changes_nothing_and_reaches_no_pod() -> None:
    """It reads, asks the authoriser and impersonates. No rule of the core group covers exec, proxy or the like."""
    rules = role()["rules"]
    others = {
        (verb, resource)
        for rule in rules
        for verb in set(rule["verbs"]) - {"get", "list", "watch"}
        for resource in rule["resources"]
    }
    impersonated = {
        ("impersonate", resource) for resource in ("users", "groups", "serviceaccounts")
    }
    assert others == {("create", "subjectaccessreviews"), *impersonated}
    for part in CONNECTING:
        for resource in ("pods", "nodes", "services"):
            assert not any(Rule.of(rule).matches(Pair("get", "", resource, part)) for rule in rules)


def test_a_suite_gets_its_own_rights_only() -> None:
    """The role for fleets reads no Secret and impersonates no user; the option takes several suites in one word."""
    verbs = {verb for rule in role("--suite", "failover")["rules"] for verb in rule["verbs"]}
    assert verbs == {"get", "list", "watch"}
    assert not allows("failover", "", "secrets")
    both = role("--suite", "failover,tenancy", "--name", "nightly")
    assert both == role("--suite", "failover", "--suite", "tenancy", "--name", "nightly")
    assert both["metadata"] == {"name": "nightly"}
    assert json.loads(invoke("rbac", "--json").output) == role()


def test_groups_of_custom_resources_are_read_as_a_whole() -> None:
    """Each named group has one rule, which replaces that for some of its kinds."""
    rules = role("--api-group", "longhorn.io,example.com", "--api-group", "velero.io")["rules"]
    granted = [rule["resources"] for rule in rules if "longhorn.io" in rule.get("apiGroups", ())]
    assert granted == [["*"]]
    assert sum("velero.io" in rule.get("apiGroups", ()) for rule in rules) == 1
    assert any(Rule.of(rule).matches(Pair("list", "example.com", "widgets")) for rule in rules)


def test_only_the_identities_of_a_mapping_may_be_impersonated(tmp_path: Path) -> None:
    """Users, groups and accounts are named, and so is each group that a request as one of them names."""
    path = tmp_path / "tenants.yaml"
    path.write_text(
        "tenants:\n- name: acme\n  namespaces: [acme-prod]\n  personas:\n"
        "    admin: {user: alice, groups: [acme-admins]}\n    workload: {serviceAccount: app}\n"
    )
    rules = [
        rule for rule in role("--tenants", str(path))["rules"] if rule["verbs"] == ["impersonate"]
    ]
    names = {rule["resources"][0]: set(rule["resourceNames"]) for rule in rules}
    assert names["users"] == {"alice"}
    assert names["serviceaccounts"] == {"app"}
    cluster: Any = None  # the groups of these two are known without one
    orders = {
        "admin": PersonaSpec.model_validate({"user": "alice", "groups": ["acme-admins"]}),
        "workload": PersonaSpec.model_validate({"serviceAccount": "app"}),
    }
    personas = [
        template.persona(cluster, name, order, "acme-prod") for name, order in orders.items()
    ]
    assert names["groups"] == {group for persona in personas for group in persona.groups}


def test_personas_with_kubeconfigs_need_no_impersonation() -> None:
    """Then the role has no such rule at all."""
    tenant = mapping.Mapped.model_validate(
        {"name": "acme", "namespaces": ["acme"], "personas": {"admin": {"kubeconfig": "a.yaml"}}}
    )
    rules = permissions.rules(NAMES_OF_SUITES, mapping.impersonated([tenant]))
    assert "impersonate" not in {verb for _, rule in rules for verb in rule["verbs"]}


@pytest.mark.parametrize(
    ("words", "problem"),
    [
        (
            ["--impact", "exercise"],
            "a role can be generated only for the impact observe: 'exercise'",
        ),
        (["--impact", "look"], "unknown impact: 'look'"),
        (["--suite", "tenanci"], "unknown suite: 'tenanci'; did you mean 'tenancy'?"),
        (["--api-group", "*"], "an API group of custom resources must be a domain name: '*'"),
        (["--tenants", "gone.yaml"], "gone.yaml: cannot be read"),
    ],
)
def test_a_wrong_option_is_one_message(words: list[str], problem: str) -> None:
    """Bad input ends with exit code 2 and prints no role."""
    done = invoke("rbac", *words)
    assert done.exit_code == 2
    assert problem in done.output
    assert "ClusterRole" not in done.output
