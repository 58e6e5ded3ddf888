"""Which patches are shown after their rehearsal, and what the reports say about them."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.finding import Finding, Subject
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.results.fixes import fix_plan
from pytest_k8sha.results.problems import object_problems
from pytest_k8sha.whatif.change.effects import harmful
from pytest_k8sha.whatif.plugin.patch_rehearsal import ROUNDS, Recheck, select
from tests.unit.results.test_problems import failed, finding, model_of


def subject(name, namespace="shop"):
    return Subject(ObjectRef("Deployment", name, namespace, "apps/v1"))


def patch(name, fallback=None, **spec):
    return Fix(
        f"Set {spec}.",
        (Change("patch", "apps/v1", "Deployment", name, "shop", {"spec": spec}),),
        fallback,
    )


def single(*names):
    fixes = {name: patch(name, patch(name, replicas=2), replicas=3).as_dict() for name in names}
    return failed(
        "AVL-WRK-001",
        *(finding(subject(name), "single-replica", fix=fix) for name, fix in fixes.items()),
    )


def prestop(name):
    fix = patch(name, minReadySeconds=1).as_dict()
    return failed(
        "AVL-WRK-003", finding(subject(name), "missing-prestop", fix=fix), severity="medium"
    )


def spec_of(trial):
    return trial.fix.changes[0].body["spec"]


def rehearse(results, copy=lambda _: None, recheck=Recheck):
    """Returns the problems as reports show them, and the number of copies."""
    model, rounds = model_of(*results), []

    def run(trials, checks):
        rounds.append(copy(trials))
        return recheck(checks)

    model.patches = {
        ("run", key): result for key, result in select(object_problems(model), run).items()
    }
    return object_problems(model), len(rounds)


def test_patches_that_work_need_one_copy():
    shown, copies = rehearse([single("a", "b"), prestop("a")])
    assert ({p.rehearsal.verdict for p in shown}, all(p.fix for p in shown), copies) == (
        {Verdict.PASSED},
        True,
        1,
    )


def test_a_failing_minor_patch_does_not_cost_the_urgent_one_of_its_workload():
    def copy(trials):
        trials[0].effects += [harmful(subject("a"), "stuck", "x")] * (
            "minReadySeconds" in spec_of(trials[0])
        )

    (urgent, minor), _ = rehearse([single("a"), prestop("a")], copy)
    assert (urgent.rehearsal.verdict, minor.rehearsal.verdict, minor.fix) == (
        Verdict.PASSED,
        Verdict.FAILED,
        None,
    )
    assert "stuck" in minor.remedy
    assert fix_plan.plan([urgent, minor], model_of()).decisions == [minor]


def test_the_least_urgent_patches_give_way_until_the_others_have_room():
    def copy(trials):
        for trial in trials if sum(spec_of(trial)["replicas"] for trial in trials) > 8 else ():
            trial.shared_effects.append(
                harmful(subject("ledger", "bank"), "it stays Pending", "worse")
            )

    shown, copies = rehearse([single("a", "b", "c", "d")], copy)
    assert [p.fix and p.fix.changes[0].body["spec"]["replicas"] for p in shown] == [
        3,
        3,
        None,
        None,
    ]
    assert copies <= ROUNDS
    assert not any("bank" in problem.remedy for problem in shown), (
        "a team's report would name another's workload"
    )


def test_no_patch_passes_while_something_still_gets_worse_in_the_last_round():
    def copy(trials):
        for trial in trials:
            trial.shared_effects.append(harmful(subject("other"), "it stays Pending", "worse"))

    shown, copies = rehearse([single(*"abcdefghijklmnop")], copy)
    assert (any(problem.fix for problem in shown), copies) == (False, ROUNDS)


def test_a_patch_after_which_its_check_still_fails_is_withheld():
    (problem,) = object_problems(model_of(single("a")))
    (shown,), _ = rehearse(
        [single("a")], recheck=lambda checks: Recheck(checks, {problem.findings[0].id})
    )
    assert (shown.rehearsal.verdict, shown.fix) == (Verdict.FAILED, None)


def test_what_a_copy_cannot_show_is_never_a_pass():
    def with_webhook(trials):
        trials[0].effects.append(Finding.inconclusive(subject("a"), "a webhook does not run"))

    for arguments in (
        {"recheck": lambda _: Recheck()},
        {"recheck": lambda checks: Recheck(checks, inconclusive={("AVL-WRK-001", subject("a"))})},
        {"copy": with_webhook},
    ):
        (shown,), _ = rehearse([single("a")], **arguments)
        assert (shown.rehearsal.verdict, bool(shown.fix)) == (Verdict.INCONCLUSIVE, True)


def test_a_patch_that_removes_access_is_only_partly_rehearsed():
    fix = Fix(
        "Delete it.",
        (Change("delete", "rbac.authorization.k8s.io/v1", "ClusterRoleBinding", "ci"),),
    )
    (shown,), _ = rehearse(
        [failed("TEN-ACC-001", finding("ClusterRoleBinding ci", fix=fix.as_dict()))]
    )
    assert (shown.rehearsal.verdict, shown.fix) == (Verdict.INCONCLUSIVE, fix)


@pytest.mark.parametrize(
    ("api_version", "kind", "assumption"),
    [
        ("apps/v1", "Deployment", "its program works with several pods at once"),
        ("networking.k8s.io/v1", "NetworkPolicy", ""),
        ("batch/v1", "CronJob", ""),
        ("db.example.com/v1", "Database", ""),
    ],
)
def test_a_patch_whose_harm_a_copy_would_not_show_is_only_partly_rehearsed(
    api_version, kind, assumption
):
    change = Change("patch", api_version, kind, "a", "shop", {"spec": {}})
    fix = Fix("Change it.", (change,), assumption=assumption)
    result = failed("AVL-WRK-001", finding(subject("a"), "single-replica", fix=fix.as_dict()))

    (shown,), _ = rehearse([result])

    assert (shown.rehearsal.verdict, shown.fix) == (Verdict.INCONCLUSIVE, fix)
    assert assumption in shown.rehearsal.text


def test_the_rehearsal_of_an_earlier_run_does_not_vouch_for_a_newer_patch():
    model = model_of(single("a"))
    model.patches = {
        ("earlier", key): result
        for key, result in select(object_problems(model), lambda _, c: Recheck(c)).items()
    }
    assert [problem.rehearsal.verdict for problem in object_problems(model)] == [
        Verdict.NOT_EVALUATED
    ]
