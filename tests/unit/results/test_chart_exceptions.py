"""An exception for a chart covers one field of one object between two versions."""

from __future__ import annotations

import pytest
import yaml

from pytest_k8sha.results import chart_versions
from tests.unit.nightly.test_nightly import site
from tests.unit.results.test_accepted_problems import FILE, accept, failure, still_open

__all__ = ["site"]

REFUSED = "refused:spec.selector"


def refusal(name="web", code=REFUSED, versions="1.0.0 to 2.0.0", kind="Deployment"):
    fields = {
        "object": {"kind": kind, "name": name, "namespace": "shop"},
        "related": [{"kind": chart_versions.KIND, "name": versions}],
    }
    return [failure("AVL-REL-001", code, f"{kind} shop/{name}", **fields)]


@pytest.mark.parametrize("argument", ["release-refused", "AVL-REL-001", "--all"])
def test_the_exception_names_the_object_the_field_and_the_versions(site, argument):
    site.night(refusal())

    (entry,) = accept(argument)

    assert (entry["subject"], entry["code"]) == ("Deployment shop/web", REFUSED)
    assert entry["versions"] == "1.0.0 to 2.0.0"
    assert still_open() == []


@pytest.mark.parametrize(
    "other",
    [{"name": "cart"}, {"code": f"{REFUSED},spec.template"}, {"versions": "2.0.0 to 3.0.0"}],
)
def test_another_break_is_not_accepted(site, other):
    site.night(refusal())
    accept("release-refused")

    site.night(refusal(**other))
    assert len(still_open()) == 1


def test_other_versions_get_their_own_exception(site):
    site.night(refusal())
    accept("release-refused")
    site.night(refusal(versions="2.0.0 to 3.0.0"))

    assert len(accept("release-refused")) == 2


@pytest.mark.parametrize(
    "keys",
    [
        {"problem": "release-refused", "namespace": "shop"},
        {"check": "AVL-REL-001", "subject": "Deployment shop/web", "code": REFUSED},
        {"check": "AVL-REL-001", "subject": "*", "code": REFUSED, "versions": "1.* to 2.*"},
    ],
)
def test_an_exception_without_versions_or_with_a_pattern_applies(site, keys):
    """Earlier releases wrote the first two."""
    terms = {"cluster": "east", "owner": "ann", "reason": "documented", "until": "2999-01-01"}
    FILE.write_text(yaml.safe_dump({"exceptions": [keys | terms]}))

    site.night(refusal())
    assert still_open() == []


def test_the_versions_are_not_taken_for_the_workload_of_a_budget(site):
    site.night(refusal(kind="PodDisruptionBudget"))
    assert still_open() == ["PodDisruptionBudget shop/web"]
