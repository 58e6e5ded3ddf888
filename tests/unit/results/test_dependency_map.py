"""What reports make of the `dependencies` lines of a record."""

from __future__ import annotations

import re
from itertools import combinations
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.audits.withholding import Pseudonyms
from pytest_k8sha.clusters.dependencies.edges import BLOCKING_LABEL, Edge, UnresolvedAddress
from pytest_k8sha.clusters.dependencies.graph import MAX_DEPENDENTS, DependencyMap
from pytest_k8sha.core.safety.hash_chain import Line
from pytest_k8sha.results.dependencies import searched
from pytest_k8sha.results.dependencies.drawing import HEIGHT, WIDTH, drawings
from pytest_k8sha.results.dependencies.text import as_dot, block_on_hang, depend_on
from pytest_k8sha.results.formats.json_export import as_json
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.ownership.teams import select
from pytest_k8sha.results.problems import problems, todo_list
from pytest_k8sha.results.rehearsals.answer import answers
from pytest_k8sha.results.terminal.overview import Overview
from tests.unit.results.test_model import record_of
from tests.unit.results.whatif_samples import checked, loss, stuck

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.hash_chain import RecordFile

DB, API, WEB, IDLE = (
    "StatefulSet pay/db",
    "Deployment pay/api",
    "Deployment shop/web",
    "StatefulSet aaa/idle",
)
FIRST_TEST = "k8sha-test-0123456789"
SECOND_TEST = "k8sha-test-abcdef0123"
BACKENDS = {"Service pay/db": [DB], "Service pay/api": [API], "Service shop/web": [WEB]}
EDGES = (
    Edge(API, "Service pay/db", 5432, "environment", "DB_URL"),
    Edge(API, "bank.example.com", 443, "environment", "BANK_URL"),
    Edge(WEB, "Service pay/api", 80, "configmap", "nginx/nginx.conf"),
    Edge("Ingress shop/web", "Service shop/web", 80, "route", "shop.example.com"),
)


def line(*edges: Edge, whole: bool = True, **fields: Any) -> dict[str, Any]:
    return {"cluster": "east", "whole": whole, **DependencyMap(edges, BACKENDS).as_dict(), **fields}


def record(*lines: dict[str, Any], run: str = "r1") -> RecordFile:
    result = record_of(checked(1, loss("zone-a", stuck(IDLE), stuck(DB))), run=run)
    data = [("cluster", {"name": "east", "teams": {name: name for name in ("pay", "shop", "aaa")}})]
    data += [("dependencies", item) for item in lines]
    result.lines[-1:-1] = [
        Line(seq=9, time=run, kind=kind, data=item, prev="", hash=f"{run}{n}")
        for n, (kind, item) in enumerate(data)
    ]
    return result


def observed(need: Any) -> dict[str, Any]:
    return line(Edge(WEB, "Service pay/api", 80, "observed", "test_pay", need), whole=False)


def test_an_outage_is_followed_to_the_routes_and_changes_no_verdict() -> None:
    model, without = merge([record(line(*EDGES))]), merge([record()])
    sentence = (
        "Without zone-a, StatefulSet pay/db is down; pay/api, "
        "shop/web and the route shop.example.com depend on it."
    )
    assert answers(model)[0].outages == [sentence]
    assert "\n".join(Overview(model).lines()).count("may tolerate the outage") == 1
    assert as_json(model)["results"] == as_json(without)["results"]
    assert 'id="dependencies"' not in render(without)


def test_of_two_equal_problems_the_one_with_dependents_comes_first() -> None:
    assert [problem.object for problem in problems(merge([record()]))] == [IDLE, DB]
    ranked = problems(merge([record(line(*EDGES))]))
    assert [problem.object for problem in ranked] == [DB, IDLE]
    assert todo_list(ranked)[0].title.endswith(
        "; pay/api, shop/web and the route shop.example.com depend on pay/db"
    )


@pytest.mark.parametrize(
    ("need", "count"), [("", 3), ("required", 3), ("optional", 1), ("fallback", 1), ("blocking", 1)]
)
def test_a_call_that_a_search_found_dispensable_is_not_followed(need: str, count: int) -> None:
    assert (
        len(merge([record(line(*EDGES), observed(need))]).dependencies["east"].dependents(DB))
        == count
    )


def test_a_service_is_down_only_with_all_of_its_workloads() -> None:
    dependencies = DependencyMap(EDGES[:1], {"Service pay/db": [DB, IDLE]})
    assert (dependencies.dependents(DB), dependencies.dependents(DB, {IDLE})) == ([], [API])


def test_a_cycle_ends_and_a_long_list_says_that_it_was_cut() -> None:
    edges = tuple(
        Edge(f"Deployment a/w{n}", f"Service a/w{(n + 1) % 500}", 80, "observed")
        for n in range(500)
    )
    ring = DependencyMap(edges, {f"Service a/w{n}": [f"Deployment a/w{n}"] for n in range(500)})
    assert (
        depend_on(ring.dependents("Deployment a/w9"))
        == f"a/w8, a/w7 and at least {MAX_DEPENDENTS - 2} more depend on it"
    )


def test_a_later_run_replaces_the_declared_edges_and_keeps_the_observed_ones() -> None:
    model = merge([record(line(*EDGES), observed("required")), record(line(EDGES[0]), run="r2")])
    assert [edge.detail for edge in model.dependencies["east"].edges] == ["DB_URL", "test_pay"]


@pytest.mark.parametrize(
    "damage", [{"edges": 3}, {"edges": [{"caller": 1}]}, {"backends": {"a": [1]}}, {"gaps": []}]
)
def test_a_damaged_line_is_a_named_gap(damage: dict[str, Any]) -> None:
    model = merge([record(line(*EDGES, **damage))])
    assert "incomplete dependency map of east" in "\n".join(Overview(model).lines())
    assert "The map is incomplete" in render(model)


def test_a_team_sees_only_its_own_calls() -> None:
    model = merge([record(line(*EDGES))])
    for team, own, foreign in (
        ("pay", "DB_URL", "shop/web|shop.example|nginx.conf"),
        ("shop", "shop.example", "pay/|bank.ex"),
    ):
        narrowed = select(model, [team])
        for output in (render(narrowed), str(as_json(narrowed)), as_dot(narrowed.dependencies)):
            assert own in output
            assert not re.search(foreign, output)


def test_text_from_a_cluster_stays_text() -> None:
    text = '"><script>x</script>\\'
    model = merge(
        [
            record(
                line(Edge(text, text + "2", 0, "observed", text), Edge(text, API, 0, "route", text))
            )
        ]
    )
    assert "<script>x" not in render(model)
    assert "<script>" not in re.sub(r'"(\\.|[^"\\])*"', "", as_dot(model.dependencies))


def test_evidence_withholds_the_hosts_of_the_map() -> None:
    original = record(line(*EDGES))
    assert b"example.com" not in Pseudonyms([original]).record(original, {})


def test_a_call_of_a_workload_to_itself_is_not_drawn() -> None:
    edges = Edge(WEB, "Service shop/self", 80, "observed"), Edge(WEB, "bank.test", 443, "observed")
    [drawing] = drawings(DependencyMap(edges, {"Service shop/self": [WEB]}), 100)
    assert list(drawing.calls) == [(WEB, "bank.test")]


def test_callers_are_drawn_left_of_their_targets_and_no_boxes_overlap() -> None:
    [drawing] = drawings(
        DependencyMap((*EDGES, Edge(WEB, "Service pay/db", 0, "observed")), BACKENDS), 100
    )
    assert all(
        drawing.boxes[caller][0] < drawing.boxes[target][0] for caller, target in drawing.calls
    )
    assert all(
        abs(a[0] - b[0]) > WIDTH or abs(a[1] - b[1]) > HEIGHT
        for a, b in combinations(drawing.boxes.values(), 2)
    )


def test_a_large_map_is_drawn_by_namespace_and_counts_what_has_no_room() -> None:
    edges = [
        Edge(f"Deployment n{n % 200}/w{n}", f"Service n{n % 200}/s{n % 7}", 80, "observed")
        for n in range(5000)
    ]
    page = render(merge([record(line(*edges))]))
    assert '<details class="dep-group" open><summary>Calls from n0 ' in page
    assert "no room for 3,500 further calls" in page
    assert len(page) < 2_000_000


def test_a_blocking_call_is_no_outage_but_the_rehearsal_names_its_caller() -> None:
    model = merge([record(line(*EDGES), observed("blocking"))])
    dependencies = model.dependencies["east"]

    assert dependencies.dependents(API) == []
    assert dependencies.blocked_by(API) == dependencies.blocked_by(DB) == [WEB]
    assert dependencies.blocked_by(DB, {WEB}) == []
    assert block_on_hang([WEB]) in answers(model)[0].outages[0]


@pytest.mark.parametrize(("other", "shown"), [("optional", "blocking"), ("required", "required")])
def test_the_map_shows_the_strongest_need_that_any_test_found(other: Any, shown: str) -> None:
    second = line(Edge(WEB, "Service pay/api", 80, "observed", "test_other", other), whole=False)
    model = merge([record(line(*EDGES), observed("blocking"), second)])

    assert f'class="call observed {shown}" marker-end' in render(model)
    assert BLOCKING_LABEL in as_dot(model.dependencies)
    assert bool(model.dependencies["east"].blocked_by(API)) is (shown == "blocking")


def test_a_call_that_is_declared_and_observed_counts_once() -> None:
    page = render(merge([record(line(*EDGES), observed("required"))]))
    assert re.findall(r'<span class="n">(\d+) calls', page) == ["4", "4"]


def call_in(namespace: str, target: str, source: Any = "observed", need: Any = "") -> Edge:
    return Edge(
        f"Deployment {namespace}/web", f"Service {namespace}/{target}", 80, source, "", need
    )


def test_a_declared_call_is_listed_only_if_no_test_of_its_application_observed_it() -> None:
    edges = [*EDGES, call_in(FIRST_TEST, "cart"), call_in(SECOND_TEST, "api")]
    for namespace in (FIRST_TEST, SECOND_TEST):
        edges += [call_in(namespace, target, "environment") for target in ("cart", "api", "ads")]
    model = merge([record(line(*edges))])

    [edge] = as_json(model)["dependencies"]["east"]["unobserved"]
    assert edge["target"].endswith("/ads")
    assert "web -> ads" in "\n".join(Overview(model).lines(200))


def test_an_address_without_a_service_is_in_each_form_of_the_map() -> None:
    address = UnresolvedAddress(WEB, "nosuch", "environment", "DB_ADDR", is_certain=False)
    model = merge([record(observed("") | {"unresolved": [vars(address)]})])

    terminal = "\n".join(Overview(model).lines(200))
    for output in (render(model), as_dot(model.dependencies), str(as_json(model)), terminal):
        assert "nosuch" in output


def test_a_search_applies_where_its_caller_and_its_service_exist() -> None:
    objects = {WEB, "Service shop/mail", "Deployment blog/web", "Service pay/mail"}
    edges = [
        call_in(FIRST_TEST, "mail", need="blocking"),
        call_in(SECOND_TEST, "mail", need="optional"),
        call_in("staging", "mail", need="required"),
    ]
    assert searched.matching(edges, [], objects) == [call_in("shop", "mail", need="blocking")]
