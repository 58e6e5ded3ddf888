"""Closing access never makes a finding new, and opening it always does: for baselines and for exceptions."""

from __future__ import annotations

import json
import random
from copy import deepcopy
from datetime import date, timedelta

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.reports import load
from pytest_k8sha.reports.exceptions import apply, rule_for
from pytest_k8sha.reports.findings import offenders
from pytest_k8sha.reports.history.tracker import Tracker
from pytest_k8sha.reports.nightly.baseline import ClusterBaseline, changes
from pytest_k8sha.rules.tenancy.permissions import access
from pytest_k8sha.suites.tenancy.rbac import access_matrix, permission_findings, public_bindings
from tests.thorough import seeds
from tests.unit.history_sample import START, night, result
from tests.unit.network_worlds import policy
from tests.unit.reports.test_cause_codes import data_of
from tests.unit.reports.test_findings import model_of
from tests.unit.rules.tenancy.network.test_reachability import BANK, LAB, SHOP, connections, judged
from tests.unit.rules.tenancy.rbac_world import RESOURCES, World, closed, generated
from tests.unit.rules.tenancy.test_public_bindings import binding, rbac

SEEDS = seeds(12, 300)


def seeded(seed):
    return random.Random(seed)  # noqa: S311 - test data


def run_of(findings):
    failed = {
        check: [f.as_dict() for f in listed if f.verdict is Verdict.FAILED]
        for check, listed in findings.items()
    }
    return model_of(*(data_of(*listed, check=check) for check, listed in failed.items() if listed))


def reported(before, now, *, with_codes=True):
    """Returns the findings that are new against a baseline, and those that no exception for ``before`` accepts."""
    earlier = run_of(before)
    stored = changes(earlier, ClusterBaseline(), "first").baseline.model_dump_json()
    new = changes(run_of(now), ClusterBaseline.model_validate_json(stored), "second").new
    rules = [
        rule_for(o, earlier, until=date(2099, 1, 1), reason="known", owner="ops")
        for o in offenders(earlier)
    ]
    apply(
        model := run_of(now),
        rules if with_codes else [rule.model_copy(update={"code": ""}) for rule in rules],
    )
    unaccepted = [offender for offender in offenders(model) if not offender.accepted]
    return [(o.check, o.name, o.code) for o in new], [(o.check, o.name, o.code) for o in unaccepted]


@pytest.mark.parametrize("seed", SEEDS)
def test_removing_permissions_is_never_new_and_adding_them_is(seed):
    """Each step removes something. Read backwards, it adds something."""
    rng, server = seeded(seed), seeded(seed)  # the number of requests must not change the steps
    objects = generated(rng)
    world = World(objects, server)
    first = before = world.findings()
    assert World(objects, server).findings() == first
    for _ in range(4):
        objects = closed(objects, rng)
        narrower = World(objects, server)
        now = narrower.findings()
        assert reported(before, now) == reported(first, now) == ([], [])
        if narrower.access() != world.access():
            assert all(reported(now, before))
        world, before = narrower, now


def test_access_that_two_bindings_granted_is_not_new_when_only_the_cluster_wide_one_remains():
    def role(name, verbs, resources):
        return rbac(
            "ClusterRole", name, rules=[{"verbs": verbs, "apiGroups": [""], "resources": resources}]
        )

    read = role("read", ["get"], ["thingsa"])
    read["rules"][0]["resourceNames"] = ["ca"]
    kept = [read, role("all", ["*"], ["*"]), binding("Group bank", "read")]
    removed = [binding("Group bank", "read", "lab"), binding("Group bank", "all", "shop")]
    before, now = (World(objects, seeded(0)).findings() for objects in ([*kept, *removed], kept))
    assert reported(before, now) == ([], [])


def of_earlier_release(world, monkeypatch):
    """Its codes had twelve resources, those for which the server named the binding, and one rule of a public role."""
    with monkeypatch.context() as patch:
        patch.setattr(access, "trace_bindings", lambda _: None)
        patch.setattr(
            access_matrix,
            "permissions_code",
            lambda pairs, **_: permission_findings.permissions_code(pairs),
        )
        patch.setattr(public_bindings, "cause_code", lambda grants: grants[0].code)
        return world.findings()


@pytest.mark.parametrize("seed", SEEDS)
def test_findings_and_exceptions_of_an_earlier_release_still_match(seed, monkeypatch):
    """Also where bindings overlap, and where one hid another."""
    rng = seeded(seed)
    world = World(generated(rng), rng)
    before, now = of_earlier_release(world, monkeypatch), world.findings()
    assert reported(before, now) == ([], [])
    before, now = ({"TEN-ACC-001": findings["TEN-ACC-001"]} for findings in (before, now))
    assert reported(before, now, with_codes=False) == ([], [])


def role(name, verbs, resources):
    return rbac(
        "ClusterRole", name, rules=[{"verbs": verbs, "apiGroups": [""], "resources": [*resources]}]
    )


@pytest.mark.parametrize(
    ("verbs", "resources", "name"),
    [
        (["get", "delete"], RESOURCES[:-1], "reader"),
        (["get"], RESOURCES, "reader"),
        (["delete"], RESOURCES[-2:-1], "another"),
    ],
    ids=[
        "a verb",
        "a resource that the code only counts",
        "another role for a resource that the code only counts",
    ],
)
def test_a_shortened_code_does_not_cover_more_access(verbs, resources, name, monkeypatch):
    """The earlier code lists twelve of fourteen resources."""
    rng = seeded(0)
    objects = [role("reader", ["get"], RESOURCES[:-1]), binding("Group bank", "reader", "shop")]
    before = of_earlier_release(World(objects, rng), monkeypatch)
    kept = objects if name != "reader" else []
    now = World(
        [*kept, role(name, verbs, resources), binding("Group bank", name, "shop")], rng
    ).findings()
    for findings in reported(before, now):
        assert "TEN-ACC-001" in [check for check, _, _ in findings]


def test_role_bindings_do_not_cover_a_cluster_role_binding():
    """It also applies in every other namespace."""
    rng, reader = seeded(0), role("reader", ["get"], ["secrets"])
    before = World(
        [reader, *(binding("Group bank", "reader", team) for team in ("shop", "lab"))], rng
    ).findings()
    now = World([reader, binding("Group bank", "reader")], rng).findings()
    for findings in reported(before, now):
        assert "TEN-ACC-001" in [check for check, _, _ in findings]


TENANTS = (SHOP, BANK, LAB)
PORTS = [
    [],
    [{"port": 80}],
    [{"port": 5432}, {"port": 53, "protocol": "UDP"}],
    [{"port": 70, "endPort": 90}],
]
PEERS = [
    [],
    [{"namespaceSelector": {}}],
    [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "proxy"}}}],
    *([{"namespaceSelector": {"matchLabels": {"team": team}}}] for team in ("bank", "lab")),
]


def shop_policy(rng):
    selector = rng.choice([{}, {"matchLabels": {"app": "web"}}, {"matchLabels": {"app": "worker"}}])
    rules = [
        {"from": rng.choice(PEERS), "ports": [*rng.choice(PORTS)]} for _ in range(rng.randint(1, 3))
    ]
    return {"podSelector": selector, "policyTypes": ["Ingress"], "ingress": rules}


def network(specs, egress=()):
    policies = [policy("shop", f"policy-{number}", **spec) for number, spec in enumerate(specs)]
    policies += [
        policy(team, "out", podSelector={}, policyTypes=["Egress"], egress=[{"ports": p}])
        for team, p in egress
    ]
    found = connections(*policies, tenants=TENANTS)
    reached = {
        (source.name, str(opening.target), port.protocol, number)
        for source in TENANTS[1:]
        for opening in found.openings(SHOP)[source.name]
        for port in opening.ports
        for number in (1, 53, 70, 80, 5432)
        if port.start <= number <= port.end
    }
    return {"TEN-NET-015": judged(found).findings}, reached


@pytest.mark.parametrize("seed", seeds(40, 1000))
def test_closing_connections_is_never_new_and_opening_them_is(seed):
    """Policies are added and rules are removed, which merges and splits the findings of the sources."""
    rng = seeded(seed)
    specs, egress = [], {}
    before, was_reached = network(specs)
    for _ in range(8):
        specs = deepcopy(specs)
        if rng.random() < 0.2:
            egress.setdefault(rng.choice(["bank", "lab"]), rng.choice(PORTS))
        elif len(specs) < 2 or not (rules := rng.choice(specs)["ingress"]):
            specs.append(shop_policy(rng))
        else:
            del rules[rng.randrange(len(rules))]
        now, reached = network(specs, egress.items())
        if reached < was_reached:
            assert reported(before, now) == ([], [])
            if {o.id for o in offenders(run_of(before))} - {o.id for o in offenders(run_of(now))}:
                assert all(reported(now, before))
        before, was_reached = now, reached


def test_an_open_workload_does_not_cover_a_port_of_another():
    """The code then has one more value, which "every port" would include."""
    worker = {"podSelector": {"matchLabels": {"app": "worker"}}, "policyTypes": ["Ingress"]}
    before, _ = network([worker])
    now, _ = network([{**worker, "ingress": [{"ports": [{"port": 5432}]}]}])
    assert all(reported(before, now))
    assert reported(network([])[0], now) == ([], [])


def test_an_accepted_and_a_known_finding_may_merge():
    """Removing a rule leaves two sources with the same access. Only one of them has an exception."""
    spec = {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{"ports": [{"port": 80}]}]}
    for_bank = {**spec, "ingress": [{"from": PEERS[3], "ports": [{"port": 5432}]}]}
    before, now = run_of(network([spec, for_bank])[0]), run_of(network([spec])[0])
    bank = next(
        offender for offender in offenders(before) if offender.name == "tenant bank → tenant shop"
    )
    rules = [rule_for(bank, before, until=date(2099, 1, 1), reason="known", owner="ops")]
    assert apply(before, rules).accepted
    assert not apply(now, rules).accepted
    changed = changes(now, changes(before, ClusterBaseline(), "first").baseline, "second")
    assert (changed.new, changed.resolved) == ([], [])


@pytest.mark.parametrize(
    ("earlier", "code", "is_covered"),
    [
        ("missing-probe:livenessProbe,readinessProbe", "missing-probe:readinessProbe", True),
        ("missing-key:Secret/db:password,user", "missing-key:Secret/db:user", True),
        ("few-copies,few-daemons:mon", "few-daemons:mon", True),
        ("missing-key:Secret/db:password,user", "missing-key:Secret/other:user", False),
        ("connection-open:TCP/443,TCP/80", "connection-open:TCP/80,UDP/53", False),
        ("connection-open:TCP/443,TCP/80", "connection-blocked:TCP/80", False),
        ("too-few-ready-pods:1", "too-few-ready-pods:0", False),
        ("public-binding:all:get pods/*", "public-binding:all:get pods/exec", False),
        ("public-binding:all:* *.*", "public-binding:all:get /metrics", False),
        ("public-binding:all:get /logs/*", "public-binding:all:get /logs/audit", True),
        ("public-binding:all:get secrets 'ca'", "public-binding:all:get secrets", False),
        ("public-binding:all:get secrets", "public-binding:all:get secrets;list nodes", False),
    ],
)
def test_a_code_covers_only_its_own_values(earlier, code, is_covered):
    """One rule for every check whose code lists values."""
    before, now = (
        {"ABC-DEF-001": [Finding("x", Verdict.FAILED, "seen", code=text)]}
        for text in (earlier, code)
    )
    assert [not findings for findings in reported(before, now)] == [is_covered] * 2


def test_restricting_the_egress_of_one_source_is_neither_new_nor_worse(tmp_path):
    """The finding that two sources shared splits in two."""
    before, now = network([])[0], network([], [("bank", PORTS[1])])[0]
    assert len(list(offenders(run_of(now)))) > len(list(offenders(run_of(before))))
    assert reported(before, now) == ([], [])
    assert states_in_history(tmp_path, before, now) == {("open", False)}


def record_of(store, day, run):
    results = [
        result(check, *(f.as_dict() for f in listed), suite="tenancy")
        for check, listed in run.items()
    ]
    return night(store, day, results)


def states_in_history(store, *runs):
    """Returns the state of each open problem after these nights, and whether it appeared after the first."""
    tracker = Tracker()
    for day, run in enumerate(runs):
        tracker.add(f"n{day}", START + timedelta(days=day), load([record_of(store, day, run)]))
    return {(case.state, case.new) for case in tracker.open.values()}


def test_a_rule_for_a_pod_that_was_not_isolated_is_neither_new_nor_worse(tmp_path):
    """The finding about the other pod keeps its id, and a second one splits off."""
    web = {"podSelector": {"matchLabels": {"app": "web"}}, "ingress": [{"ports": PORTS[1]}]}
    before, now = network([])[0], network([web])[0]
    assert reported(before, now) == ([], [])
    assert states_in_history(tmp_path, before, now) == {("open", False)}


def reviewed(objects):
    return {"TEN-ACC-001": World(objects, seeded(0)).findings()["TEN-ACC-001"]}


@pytest.mark.parametrize("seed", SEEDS)
def test_removing_permissions_never_makes_a_problem_worse_or_keeps_it_open(seed, tmp_path):
    """Bindings that grant the same access have findings with the same id."""
    rng = seeded(seed)
    steps = [generated(rng)]
    for _ in range(2):
        steps.append(closed(steps[-1], rng))
    assert states_in_history(tmp_path, *map(reviewed, steps)) <= {("open", False)}


def test_accepting_the_finding_of_two_equal_bindings_covers_the_cluster_wide_one_alone(
    tmp_path, monkeypatch
):
    def k8sha_accept(record, *arguments):
        done = CliRunner().invoke(app, ["accept", f"--record={record}", "--json", *arguments])
        assert done.exit_code == 0, done.output
        return json.loads(done.stdout)

    monkeypatch.chdir(tmp_path)
    kept = [role("reader", ["get"], ["secrets"]), binding("Group bank", "reader")]
    equal = [binding("Group bank", "reader", team) for team in ("shop", "lab")]
    before, now = (
        record_of(tmp_path, 0, reviewed([*kept, *equal])),
        record_of(tmp_path, 1, reviewed(kept)),
    )
    listed = k8sha_accept(before)
    assert all("ClusterRoleBinding" in finding["seen"] for finding in listed)
    k8sha_accept(
        before, *(finding["id"] for finding in listed), "--until=2999-01-01", "--reason=known"
    )
    assert k8sha_accept(now) == []
