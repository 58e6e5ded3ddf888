"""Faults on calls and the fault search, on examples/bookstore with the commands of a user."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess  # noqa: TID251 - the test kills the run, and nothing else

import pytest

from pytest_k8sha.core.wait import eventually
from tests.kind.example_project import DEV, PYTHON, build_python_example, team_in

STORE = "bookstore"


@pytest.fixture(scope="module")
def team(engine, images, tmp_path_factory):
    with team_in(tmp_path_factory.mktemp("team"), engine, images) as created:
        folder = created.home / STORE
        build_python_example(folder, engine, images)
        shutil.copy(created.home / "shop" / "call_faults.py", folder)
        if images.rigged:
            created.env["K8SHA_PROXY_IMAGE"] = PYTHON
        yield created


def test_the_corrected_example_passes(team):
    (result,) = team.passes(f"test_bookstore.py {DEV}", STORE)
    assert {
        row["call"]: row["dependency"].split()[0] for row in result["tables"]["dependencies"]
    } == {
        "frontend -> catalog": "required",
        "catalog -> prices": "required",
        "catalog -> stock": "optional",
        "frontend -> recommendations": "falls",
        "frontend -> bestsellers": "fallback",
    }


def test_the_search_finds_each_planted_flaw_and_its_command_replays_it(team):
    (result,) = team.results(f"pytest test_flawed.py {DEV} || [ $? = 1 ]", STORE)
    problems = problems_of(result)
    assert problems.keys() == {
        ("retries", "catalog -> prices"),
        ("timeout-order", "catalog -> prices"),
        ("no-timeout", "frontend -> recommendations"),
        ("required", "catalog -> stock"),
        ("no-recovery", "catalog -> stock"),
    }

    problem = ("no-timeout", "frontend -> recommendations")
    (replay,) = team.results(f"{problems[problem]} || [ $? = 1 ]", STORE)
    assert problems_of(replay).keys() == {problem}


def problems_of(result):
    """Returns the command that replays each problem, by its cause code and its call."""
    return {(item["code"], item["subject"]): item["replay"] for item in result["findings"]}


def test_an_invariant_finds_the_half_finished_order_and_the_double_charge(team):
    corrected, flawed = team.results(f"pytest test_orders.py {DEV} || [ $? = 1 ]", STORE)
    assert corrected["verdict"] == "passed"
    assert all("DELETE" in row["faults"] for row in corrected["tables"]["not tried"])

    problems = problems_of(flawed)
    charges_and_shipments = {
        ("partial-work", "orders -> shipping POST /shipments/*"): "1 == 0",
        ("duplicate-work", "orders -> payments POST /charges/*"): "2 == 1",
    }
    assert problems.keys() == charges_and_shipments.keys()

    for problem, command in problems.items():
        (replay,) = team.results(f"{command} || [ $? = 1 ]", STORE)
        assert replay["verdict"] == "failed"
        assert charges_and_shipments[problem] in replay["reason"]


def test_searches_on_a_shared_application_do_not_affect_the_next_test(team):
    shutil.copy(team.home / "shop" / "shared_searches.py", team.home / STORE)

    results = team.results(f"pytest shared_searches.py {DEV} || [ $? = 1 ]", STORE)

    verdicts = [result["verdict"] for result in results]
    assert verdicts == ["passed", "passed", "passed", "inconclusive"]
    assert "@invariant" in results[-1]["reason"]


def test_faults_on_one_call(team):
    assert len(team.passes(f"call_faults.py -k 'not killed' {DEV}", STORE)) == 14


def rules(engine, team):
    """Returns the proxy's rules in all pods."""
    script = (
        "for net in /run/netns/*; do nsenter --net=$net iptables-save; done | grep K8SHA- || true"
    )
    context = re.search(r"context kind-(\S+?)\)", team.run("k8sha up --cluster dev=kind"))[1]
    return "".join(
        engine.execute(node.name, "sh", "-c", script).stdout for node in engine.nodes(context)
    )


def test_the_rules_are_removed_when_the_run_is_killed(engine, team):
    folder, command = team.home / STORE, ["pytest", "call_faults.py", "-k", "killed", *DEV.split()]
    with subprocess.Popen(command, cwd=folder, env=team.env) as run:
        try:
            eventually((folder / "held").exists, timeout=300)
            assert "REJECT" in rules(engine, team)
        finally:
            run.send_signal(signal.SIGKILL)
    eventually(lambda: not rules(engine, team), timeout=60)
    team.run("k8sha recover")


DRILL = """
scenario: the stock cannot be read
people: {operator: ann, approver: bob}
clusters: {dev: {provider: kind}}
impact: disrupt
objectives: {slo: error_rate < 5%}
probe: {url: "http://frontend.store", inside: true, expect: Dune, namespace: store, timeout: 5s}
setup:
  - {name: create the namespace, apply: namespace.yaml}
  - {name: deploy, apply: k8s.yaml, namespace: store}
  - {name: start prices, wait: {object: deployment/prices}, namespace: store}
  - {name: start stock, wait: {object: deployment/stock}, namespace: store}
  - {name: start catalog, wait: {object: deployment/catalog}, namespace: store}
  - {name: start recommendations, wait: {object: deployment/recommendations}, namespace: store}
  - {name: start frontend, wait: {object: deployment/frontend}, namespace: store}
steps:
  - name: the stock is refused
    experiment: {action: refuse, calls: {namespace: store, from: catalog, to: stock}, hold: 3s}
"""


def test_a_drill_step_refuses_a_call(engine, team):
    (team.home / STORE / "namespace.yaml").write_text(
        "{apiVersion: v1, kind: Namespace, metadata: {name: store}}"
    )
    (team.home / STORE / "stock.drill.yaml").write_text(DRILL)
    assert "calls from catalog to stock were refused" in team.run(
        "k8sha drill run stock.drill.yaml 2>&1", STORE
    )
    assert not rules(engine, team)
