"""A resource check gives the verdicts of its function on a cluster, and the public API exports it."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha import extension
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.errors import ApiError, UsageError
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.extension import Judge, NotEvaluated, Object, Problem, resource_check
from pytest_k8sha.lint.sources.skipped import is_release
from pytest_k8sha.models.workloads.resource_checks import ResourceRule, combine, resource_rule_of


def problems(widget: Object) -> Iterator[str]:
    if widget["spec"].get("external"):
        raise NotEvaluated("it is external")
    if widget["spec"].get("paused"):
        yield "it is paused"
    if widget["spec"]["size"] < 2:
        yield Problem("too small", "small", "spec.size", remedy="increase it")


def declare(**arguments: Any) -> Any:
    arguments = {"api_version": "example.com/v1", "kind": "Widget", "severity": "high", **arguments}
    return resource_check("AVL-WID-001", "Widgets are redundant", **arguments)(problems)


def run(*specs: Object) -> Judge:
    objects = [
        {"kind": "Widget", "metadata": {"name": f"w{n}"}, "spec": spec}
        for n, spec in enumerate(specs)
    ]
    judge = Judge()
    declare()(SimpleNamespace(resource=lambda *_: SimpleNamespace(list=lambda: objects)), judge)
    return judge


def test_each_object_gets_its_own_verdict() -> None:
    """An error makes one object inconclusive, and does not hide the others."""
    findings = run(
        {"size": 2}, {"external": True}, {"size": "2"}, {"size": 1, "paused": True}
    ).findings
    assert [(finding.subject, finding.verdict, finding.code) for finding in findings] == [
        ("Widget w0", Verdict.PASSED, ""),
        ("Widget w1", Verdict.NOT_EVALUATED, ""),
        ("Widget w2", Verdict.INCONCLUSIVE, ""),
        ("Widget w3", Verdict.FAILED, ""),
        ("Widget w3", Verdict.FAILED, "small"),
    ]
    assert findings[-1].remedy == "increase it"


@pytest.mark.parametrize(
    ("arguments", "subjects"),
    [
        ({}, ["Widget shop/w", "Widget w"]),
        ({"all_namespaces": True}, ["Widget bank/w", "Widget shop/w", "Widget w"]),
    ],
)
def test_pytest_selects_the_namespaces(
    arguments: dict[str, bool], subjects: list[str], pytester: pytest.Pytester
) -> None:
    """The option applies in a file without the fixture ``namespaces`` too. Cluster-scoped objects always count."""
    pytester.makepyfile(f"""
        from types import SimpleNamespace
        import pytest
        from pytest_k8sha.core.catalogue.declaration import ATTRIBUTE, include
        from pytest_k8sha.extension import Judge, resource_check

        @pytest.fixture
        def cluster():
            scopes = [{{"namespace": "bank"}}, {{"namespace": "shop"}}, {{}}]
            objects = [{{"kind": "Widget", "metadata": {{"name": "w", **scope}}}} for scope in scopes]
            return SimpleNamespace(resource=lambda *_: SimpleNamespace(list=lambda: objects))

        @pytest.fixture
        def judge():
            judge = Judge()
            yield judge
            assert [finding.subject for finding in judge.findings] == {subjects}

        @resource_check("AVL-WID-001", "t", api_version="example.com/v1", kind="Widget", severity="low", **{arguments})
        def widgets(widget): ...

        test_widgets = include(widgets)
        delattr(test_widgets, ATTRIBUTE)
    """)
    pytester.makeconftest("""
        def pytest_addoption(parser): parser.addoption("--k8sha-namespace", action="append")
    """)
    pytester.runpytest_inprocess("-p", "no:k8sha", "--k8sha-namespace=shop").assert_outcomes(
        passed=1
    )


def test_a_check_that_needs_the_status_is_not_a_lint_rule() -> None:
    assert resource_rule_of(declare())
    assert resource_rule_of(declare(needs_status=True)) is None


def test_a_problem_before_an_error_still_fails() -> None:
    assert run({"paused": True}).conclude()[0] is Verdict.FAILED


def test_a_cluster_without_objects_is_not_evaluated() -> None:
    with pytest.raises(NotEvaluated, match="there is no Widget"):
        run()


@pytest.mark.parametrize(
    ("kind", "plural", "resource"),
    [
        ("Widget", "", "widgets"),
        ("Policy", "", "policies"),
        ("Gateway", "", "gateways"),
        ("Mesh", "", "meshes"),
        ("Redis", "redis", "redis"),
    ],
)
def test_the_check_requires_its_kind(kind: str, plural: str, resource: str) -> None:
    spec = spec_of(declare(kind=kind, plural=plural))
    assert spec
    assert (spec.impact, spec.requires) == (Impact.OBSERVE, (f"kind:{resource}.example.com",))


@pytest.mark.parametrize(
    "arguments",
    [
        {"api_version": "example.com"},
        {"api_version": "v1"},
        {"api_version": "apps/v1"},
        {"severity": "bad"},
    ],
)
def test_an_invalid_declaration_is_rejected(arguments: dict[str, str]) -> None:
    with pytest.raises(UsageError):
        declare(**arguments)


def test_every_exported_name_resolves() -> None:
    assert all(getattr(extension, name) for name in extension.__all__)
    assert not hasattr(extension, "missing")


def test_declaring_a_check_imports_no_kubernetes_client() -> None:
    program = "import sys; from pytest_k8sha.extension import resource_check; print('kubernetes' in sys.modules)"
    assert processes.run([sys.executable, "-c", program], timeout=60).stdout.strip() == "False"


def test_release_kinds_come_from_the_systems() -> None:
    assert is_release("argoproj.io", "Application")
    assert is_release("argoproj.io", "ApplicationSet")
    assert not is_release("argoproj.io", "Rollout")
    assert not is_release("apps", "Application")
    assert not is_release("example.com", "Application")


WIDGET: Object = {
    "apiVersion": "example.com/v1",
    "kind": "Widget",
    "metadata": {"name": "w", "namespace": "shop"},
}
GROW = Problem("too small", patch={"spec": {"size": 2}}, effect="it restarts")


def test_the_patch_of_a_problem_is_the_fix_of_its_finding() -> None:
    """It names the controller that would revert it."""
    owner = {"kind": "Shop", "name": "main", "controller": True}
    widget = {**WIDGET, "metadata": {**WIDGET["metadata"], "ownerReferences": [owner]}}
    (result,) = ResourceRule("example.com/v1", "Widget", lambda _: [GROW]).evaluate(widget)
    assert result.fix
    (change,) = result.fix.changes
    assert result.fix.summary == "Set spec.size to 2; it restarts."
    assert (change.patch_type, change.body, change.name, change.namespace) == (
        "merge",
        GROW.patch,
        "w",
        "shop",
    )
    assert "Shop main" in change.managed_by


@pytest.mark.parametrize(
    ("other", "patch"),
    [
        (
            Problem("paused", patch={"spec": {"paused": None}}),
            {"spec": {"size": 2, "paused": None}},
        ),
        (Problem("far too small", patch={"spec": {"size": 3}}), {}),
        (Problem("unhealthy"), {}),
        ("unhealthy", {}),
    ],
)
def test_combined_problems_have_a_patch_only_if_it_resolves_all(other: str, patch: Object) -> None:
    assert combine([GROW, other], "repair it")[0].patch == patch


@pytest.mark.parametrize("patch", [[{"op": "add"}], {"spec": {"zones": {"a"}}}])
def test_a_patch_that_is_not_a_json_object_makes_the_object_inconclusive(patch: Any) -> None:
    (result,) = ResourceRule(
        "example.com/v1", "Widget", lambda _: [Problem("small", patch=patch)]
    ).evaluate(WIDGET)
    assert result.verdict is Verdict.INCONCLUSIVE


def test_a_fix_that_may_not_read_what_it_needs_leaves_the_finding() -> None:
    """The role of an earlier release may lack the permission."""

    def forbidden(*_: object) -> None:
        raise ApiError(403, method="GET", path="/api/v1/nodes")

    (result,) = ResourceRule("example.com/v1", "Widget", lambda _: ["small"]).evaluate(
        WIDGET, forbidden
    )
    assert (result.verdict, result.fix) == (Verdict.FAILED, None)
