"""A root cause changes neither what is accepted, nor what is new, nor what a team sees."""

from __future__ import annotations

import json
from pathlib import Path

from pytest_k8sha.core.finding import RootCause
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.nightly.baseline import KEY
from tests.unit.cli.test_problem_commands import ACCEPT, failure, finding, k8sha
from tests.unit.nightly.test_nightly import NIGHTS, OUT

NODE = RootCause("node-overloaded", "Node a is overloaded", "Add a node.", ObjectRef("Node", "a"))
RECORD = f"--record={OUT}"
TEAMS = {"teams": {"shop": "storefront", "bank": "finance"}}


def restarting(*names, cause=NODE):
    fields = {"caused_by": cause.as_dict()} if cause else {}
    findings = [finding(f"Deployment {name}", "keeps-restarting", **fields) for name in names]
    return failure("AVL-RUN-002", *findings)


def open_subjects():
    (problem,) = json.loads(k8sha("findings", "--json", RECORD))["problems"]
    return [item["subject"] for item in problem["findings"] if not item["accepted"]]


def remove_fields_that_earlier_releases_lack():
    path = NIGHTS.parent / KEY
    baseline = json.loads(path.read_text())
    cluster = baseline["clusters"]["east"]
    cluster["version"] = "0.0.1"
    del cluster["combined_ids"]
    for item in cluster["findings"]:
        del item["title"], item["caused_by"]
    path.write_text(json.dumps(baseline))


def test_neither_an_upgrade_nor_a_root_cause_that_comes_and_goes_is_news(site):
    site.night(restarting("shop/web", "shop/api", cause=None))
    remove_fields_that_earlier_releases_lack()

    for cause in (NODE, None, NODE):
        assert site.alarm(restarting("shop/web", "shop/api", cause=cause)) == ""

    history = k8sha("history", "--details")
    assert "fixed:" not in history
    assert len(json.loads(k8sha("history", "--json"))["open"]) == 2


def test_a_newly_affected_workload_is_news_and_a_recovered_one_resolves_no_root_cause(site):
    site.night(restarting("shop/web", "shop/api", "shop/db"))

    text = site.alarm(restarting("shop/web", "shop/api", "shop/cart"))

    assert "shop/cart" in text
    assert "0 resolved, 1 still open" in text


def test_an_earlier_exception_accepts_only_its_own_workload(site):
    site.night(restarting("shop/web", "bank/api", cause=None))
    k8sha("accept", "pod-keeps-restarting", "--namespace=shop", RECORD, *ACCEPT)

    site.night(restarting("shop/web", "bank/api"))

    assert open_subjects() == ["Deployment bank/api"]


def test_an_exception_for_the_causing_object_accepts_none_of_its_workloads(site):
    rule = "{problem: too-few-nodes, object: Cluster east, reason: cost, until: 2999-01-01}"
    Path("exceptions.yaml").write_text(f"exceptions: [{rule}]")
    capacity = finding("node capacity", "too-few-nodes")
    workload = finding("Deployment shop/web", "insufficient-capacity")

    site.night(failure("AVL-WIF-002", capacity, workload))

    assert open_subjects() == ["Deployment shop/web"]


def test_accepting_a_root_cause_accepts_no_workload_that_is_affected_later(site):
    site.night(restarting("shop/web", "shop/api"))
    k8sha("accept", NODE.name, RECORD, *ACCEPT)

    site.night(restarting("shop/web", "shop/api", "shop/cart"))

    assert open_subjects() == ["Deployment shop/cart"]


def test_a_team_sees_and_accepts_a_root_cause_only_for_its_own_workloads(site):
    site.facts = TEAMS
    site.night(restarting("shop/web", "bank/api"))

    text = k8sha("explain", NODE.name, "--team=storefront", RECORD)
    k8sha("accept", NODE.name, "--team=storefront", RECORD, *ACCEPT)

    assert "shop/web" in text
    assert "bank" not in text
    assert open_subjects() == ["Deployment bank/api"]


def test_a_team_does_not_see_a_causing_object_of_another_team(site):
    operator = ObjectRef("Deployment", "ledger", "bank")
    cause = RootCause("operator-failed", "ledger has failed", "Repair ledger.", operator)
    site.facts = TEAMS
    site.night(restarting("shop/web", cause=cause))

    text = k8sha("findings", "--json", "--team=storefront", RECORD)

    assert "shop/web" in text
    assert "ledger" not in text
