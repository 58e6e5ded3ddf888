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

from pytest_k8sha.checks.tenancy.rbac import visibility
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.check_index import function_of
from pytest_k8sha.core.catalogue.declaration import SUITES, Catalogue
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.guard import CONNECTING, Target
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.models.diagnosis.failure_state import object_summary
from pytest_k8sha.models.rbac.access_types import HARMLESS, Pair, Rule
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.discovery import mapping
from pytest_k8sha.systems.longhorn.checks import LONGHORN
from pytest_k8sha.systems.minio.checks import MINIO
from pytest_k8sha.systems.rook.checks import CEPH
from tests.unit.test_architecture import NAMES, imports

ROOT = Path(__file__).parents[4]
SUITE_NAMES = list(SUITES.values())
READ_VERBS = {"get", "list", "watch"}

READ = re.compile(
    r'(?:snapshot\.list|listed)\(\s*([^,()]+), "([A-Z]\w+)"\)'
    r'|resource\(\s*([^,()]+), "([A-Z]\w+)"\)\.(?:list|find|get)\('
)
"""A request that reads a kind, such as ``cluster.resource("v1", "Node").list(``."""

SHARED_PACKAGES = re.compile(
    r"pytest_k8sha\.(plugin|api|clusters(?!\.kube|\.verbs)|experiments\.(faults|backups|failover)|models\.backups"
    r"|checks\.restore\.(coverage|rebuild|databases)\.(?!checks|dumps|stored_dumps)\w+|core\.(catalogue|verdicts))\b"
)
"""Packages that many modules import, and whose readings belong to other impacts or to each suite alike."""

OPTIONAL_READS = {("pytest_k8sha.checks.failover.replicas.passwords", "", "secrets")}
"""What no role grants by default. Without the permission, the check names what it left out."""


def role(*arguments: str) -> dict[str, Any]:
    result = invoke("rbac", *arguments)
    assert result.exit_code == 0, result.output
    manifest: dict[str, Any] = yaml.safe_load(result.output)
    return manifest


def invoke(*arguments: str) -> Result:
    return CliRunner().invoke(app, [*arguments])


def allows(suite, group, resource):
    """Whether the role of a suite may list a resource. The group None stands for any group."""
    granted = permissions.readable([suite])
    groups = granted if group is None else [group]
    return any({resource, "*"} & set(granted.get(name, ())) for name in groups)


def verbs_of(rules):
    return {verb for rule in rules for verb in rule["verbs"]}


def any_rule_allows(rules, request):
    return any(Rule.of(rule).matches(request) for rule in rules)


def plural(kind: str) -> str:
    return plural_of(kind).lower()


@cache
def read_only_modules(suite: str) -> frozenset[str]:
    """Returns the modules that a suite's read-only checks and fixtures import, directly or not."""
    catalogue = Catalogue.of([ROOT / "suites" / suite])
    files = {
        ROOT / "suites" / catalogue.places[check]
        for check, spec in catalogue.checks.items()
        if spec.impact == Impact.OBSERVE
    }
    files |= set((ROOT / "suites" / suite).glob("conftest.py"))

    pending = [name for path in files for name, _, typing_only in imports(path) if not typing_only]
    in_files = [
        check for check, place in catalogue.places.items() if ROOT / "suites" / place in files
    ]
    pending += [function_of(check).partition(":")[0] for check in in_files]

    reached: set[str] = set()
    while pending:
        name = pending.pop()
        if (
            name in reached
            or name not in NAMES
            or name == "pytest_k8sha"
            or SHARED_PACKAGES.match(name)
        ):
            continue
        reached.add(name)
        pending += [
            imported for imported, _, typing_only in imports(NAMES[name]) if not typing_only
        ]
    return frozenset(reached)


def resources_read_by(name: str) -> set[tuple[str | None, str]]:
    """API group and resource of each kind that a module reads by its name. The group is None where a variable holds
    it."""
    module = vars(importlib.import_module(name))
    pairs = set()
    for match in READ.finditer(NAMES[name].read_text()):
        version = match[1] or match[3]
        kind = match[2] or match[4]
        try:
            group = str(eval(version, module)).rpartition("/")[0]  # noqa: S307 - a constant of our own module
        except NameError:
            group = None
        pairs.add((group, plural(kind)))
    return pairs


@pytest.mark.parametrize("suite", SUITE_NAMES)
def test_the_role_of_a_suite_allows_what_its_checks_read(suite):
    read = {
        (module, *pair) for module in read_only_modules(suite) for pair in resources_read_by(module)
    }

    missing = {
        f"{module} reads {resource}.{group}"
        for module, group, resource in read - OPTIONAL_READS
        if not allows(suite, group, resource)
    }

    assert read
    assert not missing, f"add to `reads` of the {suite} check: " + "; ".join(sorted(missing))


def test_the_role_allows_the_lists_that_prove_a_denial():
    """TEN-VIS-001 and -002 first list each kind as the administrator: without that right they are inconclusive."""
    proofs = {*visibility.LISTS, *visibility.NEIGHBOUR_LISTS, *HARMLESS}

    assert not [pair for pair in proofs if not allows("tenancy", *pair)]


def test_the_role_can_read_the_kinds_of_storage_systems():
    systems = {
        (system.api_version.partition("/")[0], plural(system.kind))
        for system in (*CEPH, *LONGHORN, *MINIO)
    }

    assert systems
    assert not [pair for pair in systems if not allows("availability", *pair)]


@pytest.mark.parametrize("suite", SUITE_NAMES)
def test_a_diagnosis_can_be_read_in_each_suite(suite):
    """What a failed check shows of its namespaces is readable; Secrets only where the suite reads them itself."""
    targets = [Target.of(path.format("shop")) for _, path, _ in object_summary.NAMESPACED]
    unreadable = {
        target.resource for target in targets if not allows(suite, target.group, target.resource)
    }

    assert unreadable == ({"secrets"} if suite == "failover" else set())


@pytest.fixture(scope="module")
def default_role():
    return role()


@pytest.mark.parametrize(
    "arguments",
    [["rbac"], ["rbac", "--first-look"], ["rbac", "--secrets", "--suite=tenancy"], ["install"]],
    ids=" ".join,
)
def test_besides_reading_a_role_only_reviews_access(arguments):
    objects = yaml.safe_load_all(invoke(*arguments).stdout)
    [printed] = [obj for obj in objects if obj["kind"] == "ClusterRole"]

    other_permissions = set()
    for rule in printed["rules"]:
        for verb in set(rule["verbs"]) - READ_VERBS:
            other_permissions.update((verb, resource) for resource in rule["resources"])

    assert other_permissions == {("create", "subjectaccessreviews")}


def test_the_chart_has_the_role_that_only_reads(default_role):
    assert yaml.safe_load((ROOT / "templates/chart/role.yaml").read_text()) == default_role


def test_the_full_role_may_impersonate():
    assert "impersonate" in verbs_of(role("--full")["rules"])


def test_a_further_api_group_gives_no_access_to_its_subresources():
    """`get` on clusters/proxy would reach the pods of Karmada's member clusters."""
    rules = role("--api-group", "cluster.karmada.io")["rules"]

    readable = [
        rule["resources"]
        for rule in rules
        if "cluster.karmada.io" in rule.get("apiGroups", ()) and "get" in rule["verbs"]
    ]
    assert readable == [["clusters"]]


@pytest.mark.parametrize("subresource", sorted(CONNECTING))
@pytest.mark.parametrize("resource", ["pods", "nodes", "services"])
def test_the_role_cannot_connect_to_workloads_or_nodes(default_role, resource, subresource):
    assert not any_rule_allows(default_role["rules"], Pair("get", "", resource, subresource))


def test_the_failover_role_only_reads():
    assert verbs_of(role("--suite", "failover")["rules"]) == READ_VERBS


def test_the_failover_role_cannot_read_secrets():
    assert not allows("failover", "", "secrets")


def test_suites_can_be_separated_by_commas():
    assert role("--suite", "failover,tenancy") == role("--suite", "failover", "--suite", "tenancy")


def test_the_name_option_names_the_role():
    assert role("--name", "nightly")["metadata"] == {"name": "nightly"}


def test_json_and_yaml_show_the_same_role(default_role):
    assert json.loads(invoke("rbac", "--json").output) == default_role


@pytest.fixture(scope="module")
def rules_with_api_groups():
    return role("--api-group", "longhorn.io,example.com", "--api-group", "velero.io")["rules"]


@pytest.mark.parametrize("group", ["longhorn.io", "velero.io"])
def test_a_named_api_group_gets_one_rule_for_all_resources(rules_with_api_groups, group):
    rules = [rule for rule in rules_with_api_groups if group in rule.get("apiGroups", ())]

    assert [rule["resources"] for rule in rules].count(["*"]) == 1


def test_an_api_group_that_no_check_declares_can_be_added(rules_with_api_groups):
    assert any_rule_allows(rules_with_api_groups, Pair("list", "example.com", "widgets"))


PERSONAS = {
    "admin": {"user": "alice", "groups": ["acme-admins"]},
    "workload": {"serviceAccount": "app"},
}


@pytest.fixture(scope="module")
def impersonated_names(tmp_path_factory):
    """The names that the role for a mapping with `PERSONAS` may impersonate, by resource."""
    tenant = {"name": "acme", "namespaces": ["acme-prod"], "personas": PERSONAS}
    path = tmp_path_factory.mktemp("mapping") / "tenants.yaml"
    path.write_text(yaml.safe_dump({"tenants": [tenant]}))

    rules = role("--tenants", str(path))["rules"]
    return {
        rule["resources"][0]: set(rule["resourceNames"])
        for rule in rules
        if rule["verbs"] == ["impersonate"]
    }


def test_only_the_identities_of_a_mapping_may_be_impersonated(impersonated_names):
    assert impersonated_names["users"] == {"alice"}
    assert impersonated_names["serviceaccounts"] == {"app"}


def test_only_the_groups_that_the_personas_send_may_be_impersonated(impersonated_names):
    cluster = None  # the groups of these personas do not depend on it
    groups = set()
    order = TenantSpec.model_validate(
        {"name": "acme", "namespaces": ["acme-prod"], "personas": PERSONAS}
    )
    for persona in template.describe(cluster, order).personas.values():
        groups.update(persona.groups)

    assert impersonated_names["groups"] == groups


def test_personas_with_kubeconfigs_need_no_impersonation():
    tenant = mapping.Mapped.model_validate(
        {"name": "acme", "namespaces": ["acme"], "personas": {"admin": {"kubeconfig": "a.yaml"}}}
    )
    rules = permissions.rules(SUITE_NAMES, mapping.impersonated([tenant]))

    assert "impersonate" not in verbs_of(rule for _, rule in rules)


@pytest.mark.parametrize(
    ("arguments", "problem"),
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
    ids=["unsupported-impact", "unknown-impact", "unknown-suite", "wildcard-group", "missing-file"],
)
def test_an_invalid_option_is_a_usage_error_and_prints_no_role(arguments, problem):
    result = invoke("rbac", *arguments)

    assert result.exit_code == 2
    assert problem in result.output
    assert "ClusterRole" not in result.output
