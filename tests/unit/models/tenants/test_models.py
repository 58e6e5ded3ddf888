"""Tenancy models, their promises, and the validation of tenant specs and mapping files."""

from __future__ import annotations

import contextlib
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import BaseModel

from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.spec import NoKeys, TenantSpec, from_file, from_options
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.errors import FileProblems, UsageError
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.discovery import mapping
from pytest_k8sha.models.tenants.promises import PROMISES, check_promises
from pytest_k8sha.models.tenants.tenancy_models.namespace import NamespaceModel
from pytest_k8sha.models.tenants.tenancy_models.registry import Models

REGISTRY = Registry()
MODELS = Models()

VALID_MAPPING = """\
tenants:
- name: acme
  namespaces: [acme-prod, acme-dev]
  personas:
    admin: {user: alice, groups: [acme-admins]}
    developer: {kubeconfig: dev.yaml, context: dev}
    workload: {serviceAccount: app}
  expects: {podSecurity: restricted}
- name: globex
  namespaces: [globex]
  promises: [quota, network]
  personas:
    viewer: {user: bob}
"""

KUBECONFIG = """\
apiVersion: v1
kind: Config
current-context: dev
clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}]
contexts: [{name: dev, context: {cluster: c, user: u}}]
users: [{name: u, user: {token: nothing}}]
"""


def problems_of(path):
    with pytest.raises(FileProblems) as caught:
        mapping.read(path)
    return caught.value.problems


def locations(problems):
    return sorted((problem.line, problem.field) for problem in problems)


def prepare(*specs):
    return MODELS.prepare([TenantSpec.model_validate(spec) for spec in specs])


@pytest.fixture
def mapping_file(tmp_path: Path) -> Path:
    path = tmp_path / "tenants.yaml"
    path.write_text(VALID_MAPPING)
    (tmp_path / "dev.yaml").write_text(KUBECONFIG)
    return path


@pytest.fixture
def mapping_spec(mapping_file):
    return {"model": "existing", "mapping": str(mapping_file)}


def test_a_mapping_expands_to_all_of_its_tenants(mapping_spec):
    acme, globex = prepare(mapping_spec)

    assert acme.name == "acme"
    assert acme.namespaces == ["acme-prod", "acme-dev"]
    assert acme.model == "existing"
    assert globex.name == "globex"


def test_a_kubeconfig_path_is_relative_to_the_mapping(mapping_spec, mapping_file):
    acme, _ = prepare(mapping_spec)

    assert acme.personas["developer"].kubeconfig == mapping_file.parent / "dev.yaml"


def test_a_tenant_has_the_promises_of_its_model_unless_it_lists_its_own(mapping_spec):
    acme, globex = prepare(mapping_spec)

    assert set(acme.promises) == set(PROMISES) - {"lifecycle", "object"}
    assert globex.promises == ["network", "quota"]


def test_a_name_selects_one_tenant_of_a_mapping(mapping_spec):
    [tenant] = prepare({**mapping_spec, "name": "globex"})

    assert tenant.name == "globex"


def test_preparing_a_stored_spec_again_changes_nothing(mapping_spec):
    acme, _ = prepare(mapping_spec)
    stored = TenantSpec.model_validate(acme.model_dump(mode="json"))

    assert MODELS.prepare([stored]) == [stored]


@pytest.fixture
def mapping_problems(mapping_file):
    mapping_file.write_text(
        "tenants:\n"
        "- name: Acme_Corp\n"  # 2
        "  namespaces: [Acme]\n"  # 3
        "  personas:\n"
        "    admin: {}\n"  # 5
        "    viewer: {user: bob, serviceAccount: app}\n"  # 6
        "  promisses: []\n"  # 7
        "  promises: [speed]\n"  # 8
    )
    return problems_of(mapping_file)


def test_every_problem_of_a_mapping_is_reported_with_its_line(mapping_problems):
    assert locations(mapping_problems) == [
        (2, "tenants.0.name"),
        (3, "tenants.0.namespaces"),
        (5, "tenants.0.personas.admin"),
        (6, "tenants.0.personas.viewer"),
        (7, "tenants.0.promisses"),
        (8, "tenants.0.promises"),
    ]


def test_every_problem_of_a_mapping_is_explained(mapping_problems):
    reported = {problem.line: problem.message for problem in mapping_problems}

    assert reported[2] == "'Acme_Corp': a lower-case DNS label of at most 32 characters is expected"
    assert "this persona has no identity" in reported[5]
    assert "user and serviceAccount are given" in reported[6]
    assert "quota, limits, network" in reported[8]


def test_duplicates_and_a_missing_kubeconfig_are_reported_together(mapping_file):
    text = VALID_MAPPING.replace("name: globex", "name: acme")
    text = text.replace("[globex]", "[acme-dev]")
    text = text.replace("dev.yaml", "missing.yaml")
    mapping_file.write_text(text)

    problems = problems_of(mapping_file)

    of_fields = [problem for problem in problems if problem.field]

    assert locations(of_fields) == [(9, "tenants.1.name"), (10, "tenants.1.namespaces")]
    assert any("cannot be read" in problem.message for problem in problems)


def test_an_unknown_context_is_reported_with_its_line(mapping_file):
    mapping_file.write_text(VALID_MAPPING.replace("context: dev", "context: test"))

    [problem] = problems_of(mapping_file)

    assert problem.line == 6
    assert problem.field == "tenants.0.personas.developer.context"
    assert "unknown kubeconfig context: 'test'" in problem.message


@pytest.mark.parametrize(
    "text", ["", "[]", "tenants", "tenants:", "tenants: {}", "tenants: [acme]", "a: [", "- \t"]
)
def test_a_malformed_mapping_is_rejected(tmp_path, text):
    path = tmp_path / "tenants.yaml"
    path.write_text(text)

    assert problems_of(path)


@given(text=st.text(alphabet="tenamspc: {}[]\n-'\"&*!|>#%\té\0", max_size=60))
def test_arbitrary_text_raises_only_file_problems(tmp_path_factory, text):
    path = tmp_path_factory.mktemp("mapping") / "tenants.yaml"
    path.write_text(text)

    with contextlib.suppress(FileProblems):
        mapping.read(path)


@pytest.fixture
def fleet_problems(tmp_path):
    """The messages for a file with three invalid tenants, by line and field."""
    path = tmp_path / "fleet.yaml"
    path.write_text(
        "clusters:\n"
        "  east:\n"
        "    tenants:\n"
        "    - {name: acme, model: namspace}\n"  # 4
        "    - {name: globex, mapping: tenants.yaml}\n"  # 5: of another model
        "    - {model: existing, mapping: gone.yaml}\n"  # 6
    )
    with pytest.raises(FileProblems) as caught:
        from_file(path, REGISTRY, MODELS)
    return {(p.line, p.field): p.message for p in caught.value.problems}


def test_an_unknown_model_is_reported_with_the_known_ones(fleet_problems):
    message = fleet_problems[4, "clusters.east.tenants.0.model"]

    assert "did you mean 'namespace'?" in message
    assert all(name in message for name in MODELS.names)


def test_a_key_of_another_model_is_reported(fleet_problems):
    assert "unknown key 'mapping'" in fleet_problems[5, "clusters.east.tenants.1.mapping"]


def test_a_missing_mapping_file_is_reported(fleet_problems):
    assert "does not exist" in fleet_problems[6, "clusters.east.tenants.2.mapping"]


def tenants_of_option(value):
    return from_options([f"east={value}"], REGISTRY, MODELS).clusters["east"].tenants


def test_the_namespace_option_gives_two_tenants_of_the_bundled_template():
    first, second = tenants_of_option("local,tenants=namespace")

    assert first.model == second.model == "namespace"
    assert first.template == second.template == bundled("fixtures", "tenants", "good")


def test_generated_tenants_get_different_names():
    first, second = MODELS.prepare(tenants_of_option("local,tenants=namespace"))

    assert first.name != second.name


def test_the_existing_option_gives_the_tenants_of_a_mapping(mapping_file):
    [spec] = tenants_of_option(f"context:x,tenants=existing:{mapping_file}")

    assert [tenant.name for tenant in MODELS.prepare([spec])] == ["acme", "globex"]


@pytest.mark.parametrize(
    ("value", "message"),
    [("namspace", "did you mean 'namespace'"), ("existing", "needs its mapping")],
    ids=["unknown-model", "no-mapping"],
)
def test_an_invalid_tenants_option_is_rejected(value, message):
    with pytest.raises(UsageError, match=message):
        tenants_of_option(f"local,tenants={value}")


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"model": "existing"}, "needs a mapping"),
        ({"model": "existing", "name": "a", "template": "."}, "has no template"),
        ({"model": "namespace", "name": "a"}, "needs personas"),
        ({"model": "namespace", "personas": {"viewer": {"user": "u"}}}, "needs a name"),
        (
            {"name": "a", "personas": {"viewer": {"user": "u"}}, "promises": ["speed"]},
            "makes no such promise: 'speed'",
        ),
        (
            {"name": "a", "personas": {"viewer": {"user": "u"}}, "promises": ["lifecycle"]},
            "makes no such promise",
        ),
    ],
    ids=[
        "no-mapping",
        "unexpected-template",
        "no-personas",
        "no-name",
        "unknown-promise",
        "unsupported-promise",
    ],
)
def test_an_invalid_tenant_spec_is_rejected(spec, message):
    with pytest.raises(UsageError, match=message):
        prepare(spec)


def in_shared_namespace(name):
    return {"name": name, "namespaces": ["shared"], "personas": {"viewer": {"user": "u"}}}


def test_two_tenants_cannot_share_a_namespace():
    with pytest.raises(UsageError, match=r"two tenants share a namespace.*'shared'"):
        prepare(in_shared_namespace("a"), in_shared_namespace("b"))


def test_two_tenants_cannot_share_a_name():
    with pytest.raises(UsageError, match="two tenants have the same name: 'a'"):
        prepare(in_shared_namespace("a"), in_shared_namespace("a"))


class PluginModel(NamespaceModel):
    """A model as a plugin adds it."""

    name = "other"
    options: type[BaseModel] = NoKeys


def test_a_plugin_can_add_a_model():
    assert Models([PluginModel()]).names == sorted([*MODELS.names, "other"])


def test_a_plugin_cannot_reuse_the_name_of_a_model():
    with pytest.raises(UsageError, match="two tenancy models have the same name: 'namespace'"):
        Models([NamespaceModel()])


def test_a_model_cannot_declare_an_unknown_promise():
    model = PluginModel()
    model.promises = frozenset({"speed"})

    with pytest.raises(UsageError, match="declares an unknown promise: 'speed'"):
        Models([model])


def test_the_bundled_checks_cover_the_known_promises_and_no_others():
    checks = Catalogue.of([bundled("suites", "tenancy")]).checks.values()
    required = {promise for check in checks for promise in check.promises}

    check_promises(required)  # raises for an unknown one

    assert required >= set(PROMISES) - {"object"}


def test_a_check_cannot_require_an_unknown_promise():
    with pytest.raises(UsageError, match="unknown promise"):
        check_promises(["speed"])


def test_a_new_quota_is_polled_until_it_has_a_status():
    """A quota limits nothing until its controller has written the status."""
    quota = {"metadata": {"name": "all"}, "spec": {"hard": {"pods": "1"}}}
    states = [quota, {**quota, "status": {}}, {**quota, "status": {"hard": {"pods": "1"}}}]
    quotas = SimpleNamespace(list=lambda _: [states.pop(0)])
    cluster = SimpleNamespace(resource=lambda *_: quotas)

    template.await_quotas(cluster, "acme")

    assert states == []


def test_an_unknown_placeholder_in_the_tenant_file_is_reported(tmp_path):
    path = tmp_path / "tenant.yaml"
    path.write_text("namespaces: ['${tenent}']\n")

    with pytest.raises(FileProblems, match=r"\$\{tenent\}.*tenant"):
        template.read(path, {"tenant": "acme"})
