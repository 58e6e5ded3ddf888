"""Closing access never makes a finding new, and opening it always does: for baselines and for exceptions."""

from __future__ import annotations

import json
import random
from copy import deepcopy
from datetime import date, timedelta
from itertools import pairwise, product
from typing import NamedTuple

import pytest
from click.testing import CliRunner

from pytest_k8sha.checks.tenancy.rbac import access_matrix, permission_findings, public_bindings
from pytest_k8sha.cli.app import app
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.rbac import access
from pytest_k8sha.nightly.baseline import ClusterBaseline, changes
from pytest_k8sha.nightly.history.cases import Cases
from pytest_k8sha.results import load
from pytest_k8sha.results.exceptions import apply, rule_for
from pytest_k8sha.results.findings import offenders
from tests.thorough import seeds
from tests.unit.checks.tenancy.test_public_bindings import binding, rbac
from tests.unit.history_sample import START, night, result
from tests.unit.models.network.test_reachability import BANK, LAB, SHOP, connections, judged
from tests.unit.models.rbac.rbac_world import RESOURCES, World, closed, generated
from tests.unit.network_worlds import policy
from tests.unit.results.test_cause_codes import data_of
from tests.unit.results.test_findings import model_of

SEEDS = seeds(12, 300)


def seeded(seed):
    return random.Random(seed)  # noqa: S311 - test data


def role(name, verbs, resources, **fields):
    rule = {"verbs": verbs, "apiGroups": [""], "resources": [*resources], **fields}
    return rbac("ClusterRole", name, rules=[rule])


def run_of(findings_by_check):
    """Returns the report of a run with the failed ones of these findings."""
    results = []
    for check, findings in findings_by_check.items():
        failed = [finding.as_dict() for finding in findings if finding.is_failed]
        if failed:
            results.append(data_of(*failed, check=check))
    return model_of(*results)


def exception_for(finding, run):
    return rule_for(finding, run, until=date(2099, 1, 1), reason="known", owner="ops")


class Reported(NamedTuple):
    new: list
    """The findings that are new against the baseline."""
    unaccepted: list
    """The findings that no exception accepts."""


NOTHING = Reported(new=[], unaccepted=[])


def reported(before, now, *, with_codes=True):
    """Compares ``now`` with a stored baseline of ``before``, and with exceptions for all of its findings."""
    earlier = run_of(before)
    stored = changes(earlier, ClusterBaseline(), "first").baseline.model_dump_json()
    new = changes(run_of(now), ClusterBaseline.model_validate_json(stored), "second").new

    exceptions = [exception_for(finding, earlier) for finding in offenders(earlier)]
    if not with_codes:
        exceptions = [exception.model_copy(update={"code": ""}) for exception in exceptions]

    current = run_of(now)
    apply(current, exceptions)
    unaccepted = [finding for finding in offenders(current) if not finding.accepted]
    return Reported(list(new), unaccepted)


def assert_is_new(before, now):
    report = reported(before, now)
    assert report.new
    assert report.unaccepted


def assert_access_is_new(before, now):
    report = reported(before, now)
    assert "TEN-ACC-001" in [finding.check for finding in report.new]
    assert "TEN-ACC-001" in [finding.check for finding in report.unaccepted]


class State(NamedTuple):
    """The findings of a cluster by check, and the access that really exists there."""

    findings: dict
    access: set


@pytest.fixture(scope="module", params=SEEDS)
def shrinking_rbac(request):
    """Two runs on random RBAC objects, and then one after each of four removals."""
    rng = seeded(request.param)
    server_rng = seeded(request.param)  # the number of requests must not change the removals

    steps = [generated(rng)] * 2
    for _ in range(4):
        steps.append(closed(steps[-1], rng))

    worlds = (World(objects, server_rng) for objects in steps)
    return [State(world.findings(), world.access()) for world in worlds]


def test_the_same_permissions_give_the_same_findings(shrinking_rbac):
    first, repeated, *_ = shrinking_rbac

    assert repeated.findings == first.findings


def test_removing_permissions_is_never_new(shrinking_rbac):
    first, *later = shrinking_rbac

    for wider, narrower in pairwise(later):
        assert reported(wider.findings, narrower.findings) == NOTHING
        assert reported(first.findings, narrower.findings) == NOTHING


def test_adding_permissions_is_always_new(shrinking_rbac):
    for wider, narrower in pairwise(shrinking_rbac):
        if wider.access != narrower.access:
            assert_is_new(narrower.findings, wider.findings)


def test_access_that_two_bindings_granted_is_not_new_when_only_the_cluster_wide_one_remains():
    read = role("read", ["get"], ["thingsa"], resourceNames=["ca"])
    kept = [read, role("all", ["*"], ["*"]), binding("Group bank", "read")]
    removed = [binding("Group bank", "read", "lab"), binding("Group bank", "all", "shop")]

    before = World([*kept, *removed], seeded(0)).findings()
    now = World(kept, seeded(0)).findings()

    assert reported(before, now) == NOTHING


def shortened_code(pairs):
    resources = permission_findings.permissions_code(pairs).split(";")
    rest = f":{len(resources) - 12}" if len(resources) > 12 else ""
    return ";".join(resources[:12]) + rest


def of_earlier_release(world):
    """Returns the findings with the cause codes of an earlier release.

    They listed at most twelve resources, only those for which the server named the binding, and one rule of a public
    role.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(access, "trace_bindings", lambda _: None)
        patch.setattr(access_matrix, "permissions_code", shortened_code)
        patch.setattr(public_bindings, "cause_code", lambda grants: grants[0].code)
        return world.findings()


@pytest.fixture(scope="module", params=SEEDS)
def upgrade(request):
    """The findings of an earlier release and of this one, for random bindings that may overlap."""
    rng = seeded(request.param)
    world = World(generated(rng), rng)
    return of_earlier_release(world), world.findings()


def access_findings(findings):
    return {"TEN-ACC-001": findings["TEN-ACC-001"]}


def test_findings_and_exceptions_of_an_earlier_release_still_match(upgrade):
    before, now = upgrade

    assert reported(before, now) == NOTHING


def test_exceptions_of_an_earlier_release_without_a_code_still_match(upgrade):
    before, now = map(access_findings, upgrade)

    assert reported(before, now, with_codes=False) == NOTHING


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
def test_a_shortened_code_does_not_cover_more_access(verbs, resources, name):
    """The earlier code lists twelve of fourteen resources."""
    rng = seeded(0)
    objects = [role("reader", ["get"], RESOURCES[:-1]), binding("Group bank", "reader", "shop")]
    before = of_earlier_release(World(objects, rng))
    kept = objects if name != "reader" else []
    now = World(
        [*kept, role(name, verbs, resources), binding("Group bank", name, "shop")], rng
    ).findings()

    assert_access_is_new(before, now)


def test_role_bindings_do_not_cover_a_cluster_role_binding():
    """It also applies in every other namespace."""
    rng = seeded(0)
    reader = role("reader", ["get"], ["secrets"])
    role_bindings = [binding("Group bank", "reader", team) for team in ("shop", "lab")]

    before = World([reader, *role_bindings], rng).findings()
    now = World([reader, binding("Group bank", "reader")], rng).findings()

    assert_access_is_new(before, now)


TENANTS = (SHOP, BANK, LAB)
HTTP = [{"port": 80}]
FROM_BANK = [{"namespaceSelector": {"matchLabels": {"team": "bank"}}}]
FROM_LAB = [{"namespaceSelector": {"matchLabels": {"team": "lab"}}}]
PORTS = [
    [],
    HTTP,
    [{"port": 5432}, {"port": 53, "protocol": "UDP"}],
    [{"port": 70, "endPort": 90}],
]
PEERS = [
    [],
    [{"namespaceSelector": {}}],
    [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "proxy"}}}],
    FROM_BANK,
    FROM_LAB,
]


def shop_policy(rng):
    selector = rng.choice([{}, {"matchLabels": {"app": "web"}}, {"matchLabels": {"app": "worker"}}])
    rules = [
        {"from": rng.choice(PEERS), "ports": [*rng.choice(PORTS)]} for _ in range(rng.randint(1, 3))
    ]
    return {"podSelector": selector, "policyTypes": ["Ingress"], "ingress": rules}


def reachable_in_shop(computed):
    """Yields the open connections into the shop, for a sample of the port numbers."""
    for source in (BANK, LAB):
        for opening in computed.openings(SHOP)[source.name]:
            for port, number in product(opening.ports, (1, 53, 70, 80, 5432)):
                if port.start <= number <= port.end:
                    yield source.name, str(opening.target), port.protocol, number


def network(specs, egress=()):
    """Returns the state with these policies in the shop. ``egress`` limits other tenants to some ports."""
    policies = [policy("shop", f"policy-{number}", **spec) for number, spec in enumerate(specs)]
    for team, ports in egress:
        rules = [{"ports": ports}]
        policies.append(policy(team, "out", podSelector={}, policyTypes=["Egress"], egress=rules))

    computed = connections(*policies, tenants=TENANTS)
    return State({"TEN-NET-015": judged(computed).findings}, set(reachable_in_shop(computed)))


def change_policies(specs, egress, rng):
    """Restricts egress, removes a rule, or adds a policy. That merges and splits the findings of the sources."""
    if rng.random() < 0.2:
        egress.setdefault(rng.choice(["bank", "lab"]), rng.choice(PORTS))
        return

    rules = rng.choice(specs)["ingress"] if len(specs) >= 2 else []
    if rules:
        del rules[rng.randrange(len(rules))]
    else:
        specs.append(shop_policy(rng))


@pytest.fixture(scope="module", params=seeds(40, 1000))
def closing_changes(request):
    """The findings before and after each of eight random changes, if it only closed connections."""
    rng = seeded(request.param)
    specs = []
    egress = {}

    states = [network(specs)]
    for _ in range(8):
        change_policies(specs, egress, rng)
        states.append(network(deepcopy(specs), egress.items()))

    return [
        (before.findings, after.findings)
        for before, after in pairwise(states)
        if after.access < before.access
    ]


def finding_ids(findings):
    return {finding.id for finding in offenders(run_of(findings))}


def test_closing_connections_is_never_new(closing_changes):
    for wider, narrower in closing_changes:
        assert reported(wider, narrower) == NOTHING


def test_opening_connections_is_new_if_it_changes_a_finding(closing_changes):
    for wider, narrower in closing_changes:
        if finding_ids(wider) - finding_ids(narrower):
            assert_is_new(narrower, wider)


ISOLATED_WORKER = {"podSelector": {"matchLabels": {"app": "worker"}}, "policyTypes": ["Ingress"]}
WORKER_WITH_ONE_PORT = {**ISOLATED_WORKER, "ingress": [{"ports": [{"port": 5432}]}]}


def test_an_open_workload_does_not_cover_a_port_of_another():
    """The code then has one more value, which "every port" would include."""
    before = network([ISOLATED_WORKER]).findings
    now = network([WORKER_WITH_ONE_PORT]).findings

    assert_is_new(before, now)


def test_limiting_an_open_workload_to_one_port_is_not_new():
    before = network([]).findings
    now = network([WORKER_WITH_ONE_PORT]).findings

    assert reported(before, now) == NOTHING


def test_merging_an_accepted_and_a_known_finding_is_neither_new_nor_resolved():
    """Removing a rule leaves two sources with the same access. Only one of them has an exception."""
    for_all = {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{"ports": HTTP}]}
    for_bank = {**for_all, "ingress": [{"from": FROM_BANK, "ports": [{"port": 5432}]}]}
    before = run_of(network([for_all, for_bank]).findings)
    now = run_of(network([for_all]).findings)
    of_bank = next(f for f in offenders(before) if f.name == "tenant bank → tenant shop")
    exceptions = [exception_for(of_bank, before)]

    accepted_before = apply(before, exceptions).accepted
    accepted_now = apply(now, exceptions).accepted
    baseline = changes(before, ClusterBaseline(), "first").baseline
    changed = changes(now, baseline, "second")

    assert accepted_before
    assert not accepted_now
    assert changed.new == []
    assert changed.resolved == []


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
    before = {"ABC-DEF-001": [Finding("x", Verdict.FAILED, "seen", code=earlier)]}
    now = {"ABC-DEF-001": [Finding("x", Verdict.FAILED, "seen", code=code)]}

    report = reported(before, now)

    assert (report.new == []) is is_covered
    assert (report.unaccepted == []) is is_covered


def test_restricting_the_egress_of_one_source_is_neither_new_nor_worse(tmp_path):
    """The finding that two sources shared splits in two."""
    before = network([]).findings
    now = network([], [("bank", HTTP)]).findings

    assert len(list(offenders(run_of(now)))) > len(list(offenders(run_of(before))))
    assert reported(before, now) == NOTHING
    assert states_in_history(tmp_path, before, now) == {("open", False)}


def record_of(store, day, run):
    results = [
        result(check, *(f.as_dict() for f in listed), suite="tenancy")
        for check, listed in run.items()
    ]
    return night(store, day, results)


def states_in_history(store, *runs):
    """Returns the state of each open problem after these nights, and whether it appeared after the first."""
    cases = Cases()
    for day, run in enumerate(runs):
        cases.add(f"n{day}", START + timedelta(days=day), load([record_of(store, day, run)]))
    return {(case.state, case.new) for case in cases.open.values()}


def test_a_rule_for_a_pod_that_was_not_isolated_is_neither_new_nor_worse(tmp_path):
    """The finding about the other pod keeps its id, and a second one splits off."""
    web = {"podSelector": {"matchLabels": {"app": "web"}}, "ingress": [{"ports": HTTP}]}
    before = network([]).findings
    now = network([web]).findings

    assert reported(before, now) == NOTHING
    assert states_in_history(tmp_path, before, now) == {("open", False)}


def reviewed(objects):
    return access_findings(World(objects, seeded(0)).findings())


@pytest.mark.parametrize("seed", SEEDS)
def test_removing_permissions_never_makes_a_problem_worse_or_keeps_it_open(seed, tmp_path):
    """Bindings that grant the same access have findings with the same id."""
    rng = seeded(seed)
    steps = [generated(rng)]
    for _ in range(2):
        steps.append(closed(steps[-1], rng))

    assert states_in_history(tmp_path, *map(reviewed, steps)) <= {("open", False)}


def k8sha_accept(record, *arguments):
    command = CliRunner().invoke(app, ["accept", f"--record={record}", "--json", *arguments])
    assert command.exit_code == 0, command.output
    return json.loads(command.stdout)


def test_accepting_the_finding_of_two_equal_bindings_covers_the_cluster_wide_one_alone(
    tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    kept = [role("reader", ["get"], ["secrets"]), binding("Group bank", "reader")]
    equal = [binding("Group bank", "reader", team) for team in ("shop", "lab")]
    before = record_of(tmp_path, 0, reviewed([*kept, *equal]))
    now = record_of(tmp_path, 1, reviewed(kept))

    findings = k8sha_accept(before)
    ids = [finding["id"] for finding in findings]
    k8sha_accept(before, *ids, "--until=2999-01-01", "--reason=known")

    assert all("ClusterRoleBinding" in finding["seen"] for finding in findings)
    assert k8sha_accept(now) == []
