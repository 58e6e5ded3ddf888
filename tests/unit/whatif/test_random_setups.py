"""The random set-ups cover what the scheduler filters on, and the comparison notices a rule that passes a failure."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.integration.whatif.helpers import comparison, random_setups, real_faults, rule_verdicts
from tests.integration.whatif.helpers import source_objects as build
from tests.unit.workload_sample import budget, nodes, pods, workload

SETUPS = [random_setups.generate(seed) for seed in range(200)]


def test_a_seed_gives_the_same_set_up_and_shares_nothing_with_its_neighbors() -> None:
    assert random_setups.generate(8) == SETUPS[8]
    objects = [obj for setup in SETUPS for obj in (*setup.nodes, *setup.objects)]
    assert len(
        {(obj["kind"], obj["metadata"].get("namespace"), name_of(obj)) for obj in objects}
    ) == len(objects)
    for setup in SETUPS:
        for owner in (obj for obj in setup.objects if obj["kind"] in random_setups.OWNERS):
            pod = owner["spec"].get("template") or owner["spec"].get("member") or owner
            assert pod["spec"]["nodeSelector"]["setup"] == setup.namespace
            assert setup.traits[labels_of(pod)["app"]][0] == owner["kind"]


@pytest.mark.parametrize(
    "field",
    ["hostPort", "nodeAffinity", "podAffinity", "podAntiAffinity", "minDomains", "matchLabelKeys", "CSINode",
     "ReadWriteOncePod", "volumeClaimTemplates", "maxSurge"],
)  # fmt: skip
def test_the_set_ups_use(field: str) -> None:
    assert sum(f'"{field}"' in json.dumps(setup.objects) for setup in SETUPS) >= 10


def test_the_short_run_has_combined_constraints_and_each_owner_under_a_budget() -> None:
    traits = [traits for setup in SETUPS[:10] for traits in setup.traits.values()]
    assert any(sum(trait.startswith("spread") for trait in each) == 2 for each in traits)
    assert {each[0] for each in traits if "vailable" in each[-1]} == {*random_setups.OWNERS}


@pytest.mark.parametrize(
    ("refusals", "blocks", "cause"),
    [
        ([], True, "budget"),
        ([], False, "placement"),
        (["2 node(s) didn't match pod topology spread constraints"], True, "placement"),
        (
            ["2 Insufficient cpu, 9 node(s) didn't match Pod's node affinity/selector"],
            False,
            "resources",
        ),
        (
            ["1 Insufficient cpu, 1 node(s) didn't match pod anti-affinity rules"],
            False,
            "resources and placement",
        ),
        (["1 node(s) exceed max volume count"], False, "volume limit"),
        ([real_faults.QUOTA], True, "quota"),
    ],
)
def test_the_cause_of_a_real_failure(refusals: list[str], blocks: bool, cause: str) -> None:
    assert rule_verdicts.cause_of(refusals, blocks=blocks) == cause


@pytest.mark.parametrize(
    ("cause", "down", "is_rollout", "expected"),
    [
        ("budget", ["node-0"], False, Verdict.FAILED),
        ("placement", ["node-0"], False, Verdict.PASSED),
        ("placement", [], True, Verdict.PASSED),
        ("resources", ["node-0"], False, Verdict.FAILED),
        ("resources", ["node-0", "node-3"], False, Verdict.FAILED),
        ("volume limit", ["node-0"], False, Verdict.FAILED),
        ("quota", ["node-0"], False, Verdict.PASSED),
    ],
)
def test_a_rule_answers_only_for_its_cause(
    cause: str, down: list[str], is_rollout: bool, expected: Verdict
) -> None:
    """The budget blocks, and the nodes have no resources. Neither excuses a wrong verdict about placement."""
    subject = Workload(
        {
            **workload("w0", pod={"containers": [build.container("app")]}).obj,
            "apiVersion": "apps/v1",
        }
    )
    own = [
        pod | {"spec": subject.pod | pod["spec"]}
        for pod in pods(subject, "node-0", "node-1", "node-2")
    ]
    inventory = Inventory(
        [subject], nodes=nodes(6), pods=own, budgets=[budget("w0-0", "w0", maxUnavailable=0)]
    )
    inventory.objects = lambda _, kind: (
        [build.manifest("v1", kind, "shop")] if kind == "Namespace" else []
    )
    rules = rule_verdicts.Rules(inventory)
    assert rules.verdict("shop", "w0", cause, down, is_rollout=is_rollout) is expected


def test_the_table_counts_a_rule_that_passes_a_real_failure() -> None:
    def row(actual: tuple[int, bool], cause: str, rule: Verdict) -> comparison.Comparison:
        return comparison.Comparison(
            SETUPS[0], "drain", "w0", None, (1, False), actual, False, cause, rule
        )

    rows = [
        row((1, False), "placement", Verdict.PASSED),
        row((1, False), "placement", Verdict.INCONCLUSIVE),
        row((0, False), "", Verdict.PASSED),
    ]
    assert [each.is_missed for each in rows] == [True, False, False]
    assert comparison.table(rows).splitlines()[2:] == [
        "| drain | recovers | 1 | 0 | 0 | 0 | 1 | 1 | 0 |",
        "| drain | fails: placement | 2 | 0 | 1 | 0 | 1 | 2 | 0 |",
    ]
    assert comparison.summary(rows).splitlines()[-2:] == [str(rows[0]), str(rows[2])]


@pytest.mark.parametrize(
    ("limits", "old", "pending", "is_full", "expected"),
    [
        ((1, 0), 2, 0, False, True),
        ((1, 0), 2, 0, True, False),
        ((1, 0), 2, 1, False, False),
        ((1, 1), 2, 1, False, True),
        ((0, 1), 1, 1, False, False),
    ],
)
def test_a_stuck_rollout_is_recognized(
    limits: tuple[int, int], old: int, pending: int, is_full: bool, expected: bool
) -> None:
    """Two replicas: a rollout is stuck if it may neither add a pod nor remove a ready one."""
    subject = workload(
        strategy={"rollingUpdate": dict(zip(("maxSurge", "maxUnavailable"), limits, strict=True))}
    )
    new = [
        pod | real_faults.RESTART["spec"]["template"]
        for pod in pods(subject, *[""] * pending, ready=False)
    ]
    own = [*pods(subject, *["node-0"] * old), *new]
    assert real_faults.can_progress(subject.obj, 2, own, is_full=is_full) is expected
