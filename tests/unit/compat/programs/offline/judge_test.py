"""Checks of a project's own, with every call of the judge."""

import pytest

from pytest_k8sha import (
    Impact,
    Inconclusive,
    K8shaError,
    NotEvaluated,
    ObjectRef,
    Severity,
    Verdict,
    check,
    nonce,
)


@check(
    "APP-JDG-001",
    "Everything is as it was ordered",
    severity="critical",
    impact="exercise",
    why="Who gets another thing than he ordered does not come again.",
    remedy="Look into the parcel.",
    controls=["NIST-800-53r5:AC-3", "SOC2:CC6.1"],
    requires=[],
    promises=[],
)
def test_passes(judge):
    judge.passed("parcel 1", "a book")
    judge.passed("parcel 2")
    judge.skipped("parcel 3", "it was not ordered here")
    assert judge.that(True, "parcel 4", seen="a lamp")
    assert judge.control(True, "the scales work")
    judge.measure("weight", 1.5, "kg", lo=1.4, hi=1.6)
    judge.measure("height", 2, "m")
    judge.table("parcels", [{"number": 1, "holds": "a book"}])


@check("APP-JDG-002", "Nothing is broken", severity="high", impact="observe")
def test_fails(judge):
    judge.passed("cup 1")
    judge.failed("cup 2", seen="it has no handle", rule="a cup has a handle", remedy="glue it")
    judge.that(False, "cup 3", seen="it leaks")
    judge.inconclusive("cup 4", "it is in the dishwasher")


@check("APP-JDG-003", "The scales work", severity="low", impact="observe")
def test_has_no_control(judge):
    judge.passed("parcel 1")
    judge.control(False, "the scales show 1 kg for 1 kg")


@check("APP-JDG-004", "Nothing was looked at", severity="low", impact="observe")
def test_sees_nothing(judge):
    pass


@check("APP-JDG-005", "An assertion fails a check", severity="medium", impact="rehearse")
def test_asserts(judge):
    judge.passed("x")
    assert 1 + 1 == 3, "the sum is wrong"


@check("APP-JDG-006", "An error opens it", severity="medium", impact="disrupt")
def test_raises(judge):
    raise OSError("no route")


@check("APP-JDG-007", "Who cannot tell says so", severity="medium", impact="observe")
def test_cannot_tell(judge):
    raise Inconclusive(
        "the scales are gone", value="kitchen", allowed=["cellar"], remedy="look there"
    )


@check("APP-JDG-008", "What does not apply", severity="medium", impact="observe")
def test_does_not_apply(judge):
    raise NotEvaluated("no parcel came", remedy="order one")


@check("APP-JDG-009", "Two shops agree", severity="medium", impact="observe", clusters=2)
def test_needs_two(fleet, judge):
    raise AssertionError("never run on one cluster")


@check(
    "APP-JDG-010",
    "A cluster that does not answer is nobody's proof",
    severity="medium",
    impact="observe",
)
def test_on_a_cluster(cluster, judge):
    judge.passed(cluster.name)


@pytest.mark.k8sha_impact("observe")
@pytest.mark.k8sha_clusters(3)
def test_ordinary_test_needs_three(fleet):
    raise AssertionError("never run on one cluster")


def test_options_of_the_ini_file(k8sha_options, run):
    assert k8sha_options.quota == (70.0, 95.0)
    assert (k8sha_options.slo, k8sha_options.flood, k8sha_options.keep, k8sha_options.reuse) == (
        2.0,
        48,
        "never",
        False,
    )
    assert k8sha_options.impact is Impact.DISRUPT
    assert set(run.labels) == {"k8sha.dev/run", "k8sha.dev/owner", "k8sha.dev/expires"}
    assert run.labels["k8sha.dev/run"] == run.id


def test_words():
    assert Impact.OBSERVE < Impact.REHEARSE < Impact.EXERCISE < Impact.DISRUPT
    assert Severity.parse("critical") is Severity.CRITICAL
    assert {str(verdict) for verdict in Verdict} == {
        "passed",
        "failed",
        "inconclusive",
        "not evaluated",
    }
    assert nonce() != nonce()
    assert nonce("shop").startswith("shop-")
    pod = ObjectRef.of(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "shop"}}
    )
    assert pod == ObjectRef("Pod", "web", "shop")
    with pytest.raises(K8shaError, match="unknown impact"):
        Impact.parse("destroy")


def test_eventually(eventually):
    answers = iter([0, None, "here"])
    assert eventually(lambda: next(answers), timeout=10) == "here"
