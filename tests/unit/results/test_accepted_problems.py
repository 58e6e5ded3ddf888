"""One exception accepts a cause in a namespace, or one problem, and nothing that is worse."""

from __future__ import annotations

import json
from datetime import date
from pathlib import Path

import jsonschema
import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.schema import of
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import OTHER_TENANTS
from pytest_k8sha.results.exceptions import Rule, apply, read
from pytest_k8sha.results.ownership.teams import select
from pytest_k8sha.results.problems import problems
from tests.unit.nightly.test_nightly import OUT, site
from tests.unit.results.test_findings import model_of
from tests.unit.results.test_model import result

__all__ = ["site"]

FILE = Path("exceptions.yaml")
WEB, CART, BANK = "Deployment shop/web", "Deployment shop/cart", "Deployment bank/api"
SHORT = {
    "problem": "single-replica",
    "namespace": "shop",
    "reason": "by design",
    "until": "2999-01-01",
}


def failure(check, code, *subjects, **fields):
    findings = [
        {"subject": s, "verdict": "failed", "seen": code, "code": code, **fields} for s in subjects
    ]
    return result(
        "failed", check, findings=findings, subjects={"failed": len(findings)}, unfinished=""
    )


def single(*workloads):
    """The cause, and a symptom of it."""
    return [
        failure("AVL-WRK-001", "single-replica", *workloads),
        failure("AVL-WRK-002", "too-few-replicas", *workloads),
    ]


def blocked(*workloads):
    return failure("AVL-PDB-002", "blocks-eviction", *workloads, symptom_of="single-replica")


def permission(verbs, binding="ci"):
    related = [{"kind": "RoleBinding", "name": binding, "namespace": "shop"}]
    fields = {"related": related, "namespace": "shop"}
    return [
        failure("TEN-ACC-001", f"access-allowed:{verbs} secrets", f"{binding} in bank", **fields)
    ]


def connection(ports, code="ingress-from-all-namespaces"):
    fields = {"namespace": "shop", "targets": [f"{WEB}: {ports}"]}
    fields["object"] = {"kind": "Namespace", "name": "shop"}
    return [failure("TEN-NET-015", f"{code}:{ports}", "tenant bank → tenant shop", **fields)]


def k8sha(*arguments):
    done = CliRunner().invoke(app, arguments)
    assert done.exit_code == 0, done.output
    return done.stdout


def accept(*arguments, until="2999-01-01"):
    k8sha(
        "accept",
        *arguments,
        f"--record={OUT}",
        f"--until={until}",
        "--reason=by design",
        "--owner=ann",
    )
    entries = json.loads(json.dumps(yaml.safe_load(FILE.read_text()), default=str))
    jsonschema.validate(entries, of("exceptions"))
    return entries["exceptions"]


def still_open():
    return sorted(
        p["object"] for p in json.loads(k8sha("findings", str(OUT), "--json"))["problems"]
    )


def test_a_cause_in_a_namespace_is_one_short_entry(site):
    """It covers symptoms and later objects there, and no other namespace or cause."""
    site.night(single(WEB, BANK))
    assert accept("single-replica", "--namespace=shop") == [
        SHORT | {"cluster": "east", "owner": "ann"}
    ]
    assert not site.alarm(single(WEB, CART, BANK))
    assert still_open() == [BANK]
    assert site.alarm([*single(WEB, CART), failure("AVL-WRK-005", "unpinned-image", CART)])
    assert [finding["subject"] for finding in site.hook.bodies[0]["data"]["findings"]] == [CART]


def test_a_problem_is_one_entry_for_its_object(site):
    site.night(single(WEB))
    (entry,) = accept(site.hook.bodies[0]["data"]["problems"][0]["id"])
    assert (entry["object"], "namespace" in entry) == (WEB, False)
    assert not site.alarm(single(WEB), "--fail-on=any")
    assert CART in site.alarm(single(WEB, CART))


def test_a_team_accepts_only_its_own_objects_in_a_shared_namespace(site):
    site.facts = {"teams": {"shop": "storefront"}}
    data = single(WEB, CART)
    for item in data:
        item["findings"][1]["team"] = "payments"
    site.night(data)
    accept("single-replica", "--team=payments")
    assert still_open() == [WEB]


@pytest.mark.parametrize(
    ("cause", "less", "accepted", "more"),
    [
        (
            "excess-permissions",
            permission("get"),
            permission("get,list"),
            permission("get,list,delete"),
        ),
        ("excess-permissions", permission("get"), permission("get"), permission("get", "another")),
        (
            "network-policy-too-wide",
            connection("TCP 80"),
            connection("TCP 80, 443"),
            connection("TCP 22, 80"),
        ),
        ("single-replica", single(WEB), single(WEB), [*single(WEB), blocked(WEB)]),
        (
            "single-replica",
            single(WEB),
            [*single(WEB), blocked(WEB)],
            [*single(WEB, CART), blocked(WEB, CART)],
        ),
        (
            "failed-app-own-001",
            *([failure("APP-OWN-001", code, WEB)] for code in ("slow", "slow", "down")),
        ),
    ],
    ids=["verb", "binding", "port", "blocked drain", "another blocked drain", "unknown cause"],
)
def test_an_entry_covers_less_but_never_more(site, cause, less, accepted, more):
    """In nights and in the history. Accepting it again extends the same entry."""

    def accepted_in_history():
        return all(
            case["accepted_until"] for case in json.loads(k8sha("history", "--json"))["open"]
        )

    site.night(accepted)
    assert len(accept(cause, "--namespace=shop")) == 1
    for data in (accepted, less):
        assert not site.alarm(data, "--fail-on=any")
        assert accepted_in_history()
    assert site.alarm(more)
    assert not accepted_in_history()
    assert len(accept(cause, "--namespace=shop")) == 1
    assert not site.alarm(more, "--fail-on=any")


@pytest.mark.parametrize(
    ("cause", "data", "covered"),
    [
        ("excess-permissions", permission("get"), False),
        ("network-policy-too-wide", connection("TCP 80"), False),
        ("no-default-deny", connection("every port", "ingress-not-isolated"), True),
    ],
)
def test_an_entry_without_findings_covers_no_permission_or_single_port(cause, data, covered):
    outcome = apply(model_of(*data), [Rule.model_validate(SHORT | {"problem": cause})])
    assert (outcome.problems, len(outcome.unused)) == (covered, not covered)


@pytest.mark.parametrize(("cluster", "accepted"), [("", 1), ("east", 1), ("west", 0)])
def test_the_cluster_is_optional(cluster, accepted):
    model = model_of(*single(WEB))
    apply(model, [Rule.model_validate(SHORT | {"cluster": cluster})], today=date(2999, 1, 1))
    assert (sum(p.accepted for p in problems(model)), model.totals.accepted) == (
        accepted,
        2 * accepted,
    )


def test_an_expired_entry_is_named_once_in_each_night_and_in_the_history(site):
    FILE.write_text(json.dumps({"exceptions": [SHORT]}))
    assert not site.alarm(single(WEB, CART))
    FILE.write_text(FILE.read_text().replace("2999", "2020"))
    assert "2 new problems" in site.alarm(single(WEB, CART))
    done = site.night(single(WEB, CART))
    (line,) = [line for line in done.stdout.splitlines() if line.startswith("EXPIRED")]
    assert (done.exit_code, "single-replica" in line, "shop" in line) == (1, True, True)
    (expiry,) = json.loads(k8sha("history", "--json"))["expiring_exceptions"]
    assert (expiry["problem"], len(expiry["problems"])) == ("single-replica", 2)
    assert "namespace shop" in Path("k8sha-history/history.html").read_text()


@pytest.mark.parametrize(
    "entry",
    [
        SHORT,
        {
            "check": "AVL-WRK-001",
            "cluster": "east",
            "subject": WEB,
            "code": "single-replica",
            "owner": "a",
        },
    ],
)
def test_an_exception_is_unused_only_if_its_check_ran_for_its_namespace(entry):
    rules = [Rule.model_validate({"reason": "by design", "until": "2999-01-01", **entry})]
    assert apply(model_of(*single(BANK)), rules).unused
    assert not apply(select(model_of(*single(BANK)), namespaces=["bank"]), rules).unused
    for other in (result("passed", "AVL-WIF-001"), result("not evaluated", "AVL-WRK-001")):
        assert not apply(model_of(other), rules).unused


@pytest.mark.parametrize(
    "changes",
    [
        {"namespace": ""},
        {"problem": ""},
        {"subject": WEB},
        {"findings": [{"check": "A", "subject": WEB}]},
    ],
    ids=["no namespace", "no cause", "both kinds", "a finding without a code"],
)
def test_an_entry_that_would_cover_too_much_is_refused(tmp_path, changes):
    path = tmp_path / FILE
    path.write_text(json.dumps({"exceptions": [SHORT | changes]}))
    with pytest.raises(FileProblems):
        read(path)


@pytest.mark.parametrize("name", ["Single-Replica", "single-replicas", "single-replica."])
def test_an_entry_with_a_misspelled_cause_is_reported_as_unused(name):
    outcome = apply(model_of(*single(WEB)), [Rule.model_validate(SHORT | {"problem": name})])
    assert (outcome.accepted, len(outcome.unused)) == ([], 1)


def missing(*codes, check="AVL-STA-001"):
    findings = [{"subject": WEB, "verdict": "failed", "seen": code, "code": code} for code in codes]
    counts = {"failed": len(findings)}
    return [result("failed", check, findings=findings, subjects=counts, unfinished="")]


@pytest.mark.parametrize("chosen_by", ["id", "cause", "all"])
@pytest.mark.parametrize(
    ("check", "known", "later"),
    [
        ("AVL-STA-001", "missing-object:PriorityClass/gold", "missing-object:ConfigMap/gone"),
        ("AVL-STA-002", "missing-key:Secret/db:user", "missing-key:Secret/db:password"),
    ],
)
def test_accepting_a_missing_object_accepts_no_other(site, chosen_by, check, known, later):
    site.night(missing(known, check=check))
    (problem,) = site.hook.bodies[0]["data"]["problems"]
    accept({"id": problem["id"], "cause": problem["cause"], "all": "--all"}[chosen_by])

    assert not site.alarm(missing(known, check=check), "--fail-on=any")
    assert site.alarm(missing(known, later, check=check), "--fail-on=any")

    site.night(missing(later, check=check))
    assert still_open() == [WEB]


def test_an_exception_that_lists_no_missing_object_still_accepts_each():
    model = model_of(*missing("missing-object:ConfigMap/gone"))
    stored = Rule(problem="required-object-missing", object=WEB, reason="known", until=date.max)

    assert apply(model, [stored]).problems == 1


def allowed_by_policy(examples, ports=""):
    targets = [f"*: {ports}"] if ports else []
    return [failure("TEN-NET-004", f"allowed-by-policy:{examples}", "tenant shop", targets=targets)]


@pytest.mark.parametrize("is_accepted", [False, True])
@pytest.mark.parametrize(
    ("examples", "ports", "is_news"),
    [
        ("TCP 443,TCP 8080", "TCP 443, 8080-8085", False),
        ("TCP 8080", "TCP 8080", False),
        ("TCP 443,TCP 8080", "every port", True),
        ("TCP 8080", "TCP 8080-9000", True),
    ],
)
def test_a_rule_that_has_become_wider_is_news(site, is_accepted, examples, ports, is_news):
    """Its finding keeps its cause code, which has one port for each rule."""
    code = "TCP 443,TCP 8080"
    site.night(allowed_by_policy(code, "TCP 443, 8080-8090"))
    if is_accepted:
        accept("TEN-NET-004")

    assert bool(site.alarm(allowed_by_policy(examples, ports))) == is_news


@pytest.mark.parametrize("reference", ["network-not-isolated", "--all"])
def test_accepting_a_whole_problem_accepts_no_further_port(site, reference):
    known = allowed_by_policy("TCP 8080", "TCP 8080-8090")
    site.night(known)
    accept(reference)

    assert not site.alarm(known, "--fail-on=any")
    assert not site.alarm(allowed_by_policy("TCP 8080", "TCP 8080"), "--fail-on=any")
    assert site.alarm(allowed_by_policy("TCP 8080", "every port"), "--fail-on=any")


def test_a_source_that_gains_access_is_new_beside_a_known_one_with_its_id(site):
    def open_to(*sources, closed=()):
        targets = [f"{WEB}: TCP 80", *(f"except from tenant {name}" for name in closed)]
        subjects = [f"tenant {source} → tenant shop" for source in sources]
        fields = {"name": f"{OTHER_TENANTS} → tenant shop", "namespace": "shop", "targets": targets}
        return [failure("TEN-NET-015", "ingress-from-all-namespaces:TCP 80", *subjects, **fields)]

    site.night(open_to("bank", "zoo", closed=["lab"]))
    assert not site.alarm(open_to("bank", "zoo", closed=["lab"]))

    assert site.alarm(open_to("bank", "lab", "zoo"))
    (body,) = site.hook.bodies
    assert [f["subject"] for f in body["data"]["findings"]] == ["tenant lab → tenant shop"]
    assert "- tenant lab → tenant shop" in body["text"]


def test_an_exception_without_ports_still_accepts_its_connections(site):
    site.night(allowed_by_policy("TCP 8080"))
    accept("TEN-NET-004")

    assert not site.alarm(allowed_by_policy("TCP 8080", "every port"))
    assert still_open() == []
