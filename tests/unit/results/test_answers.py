"""The four answers say yes only with evidence, and every form of a report has the same ones."""

from __future__ import annotations

import json
import random
import re
from dataclasses import replace

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.results.answers.model import Basis, RunQuestion, ShortAnswer
from pytest_k8sha.results.answers.questions import FEWEST_CHECKS, is_nothing_broken, run_answers
from pytest_k8sha.results.exceptions import Rule, apply
from pytest_k8sha.results.formats import json_export
from pytest_k8sha.results.html import run_page
from pytest_k8sha.results.ownership import teams
from pytest_k8sha.results.problems import Consequence, problems
from pytest_k8sha.results.terminal.overview import Overview
from pytest_k8sha.runs.pytest_process import command_line
from pytest_k8sha.runs.selection import select
from tests.unit.results.recovery import samples
from tests.unit.results.test_exceptions import TODAY
from tests.unit.results.test_model import result

ISOLATION, SURVIVAL, TAKEOVER, DATA = RunQuestion
NO, NOT_KNOWN, YES, NOT_APPLICABLE = ShortAnswer
DECIDING = {
    "TEN-ACC-001": ISOLATION,
    "TEN-ACC-002": ISOLATION,
    "TEN-ACC-011": ISOLATION,
    "TEN-ESC-003": ISOLATION,
    "TEN-ESC-006": ISOLATION,
    "TEN-NET-015": ISOLATION,
    "TEN-POD-006": ISOLATION,
    "TEN-STO-004": ISOLATION,
    "AVL-WIF-001": SURVIVAL,
    "AVL-WIF-002": SURVIVAL,
    "AVL-WIF-008": TAKEOVER,
    "RST-COV-001": DATA,
}
DRY_RUNS = ("TEN-NSP-001", "TEN-NSP-002", "TEN-ESC-001", "TEN-ESC-002")
BINDINGS = ("TEN-ACC-009", "TEN-ACC-010")
OWNERS = {"shop": "sales", "payroll": "finance", "kube-system": "platform"}


def finding(code, name="web", namespace="shop", **fields):
    ref = ObjectRef("Deployment", name, namespace)
    data = {"subject": str(ref), "namespace": namespace, "verdict": "failed", "seen": "it is down"}
    return data | {"code": code, **fields}


def failure(check, *findings, cluster="east", **fields):
    fields |= {"findings": list(findings), "subjects": {"failed": len(findings)}, "unfinished": ""}
    return result("failed", check, cluster, **fields)


def standby(*, is_declared=True):
    rehearsal = samples.standby(shop="passed")
    rehearsal["tables"]["standby summary"][0]["is_declared"] = is_declared
    return rehearsal


def no_claims(cluster):
    measures = {"claims": {"value": 0, "unit": "claims"}}
    return result("not evaluated", "RST-COV-001", cluster, reason_code="other", measures=measures)


def one_tenant():
    checks = ("TEN-ACC-001", "TEN-NET-015")
    return [result("not evaluated", check, reason_code="other") for check in checks]


def well_run():
    """The results of a primary, east, whose database was restored, and of its standby, west."""
    checks = [*DECIDING, *DRY_RUNS, *BINDINGS, "AVL-RUN-001", "AVL-RUN-002"]
    checks += [f"{suite}-ANY-{n:03}" for suite in ("TEN", "AVL") for n in range(FEWEST_CHECKS)]
    return [
        *(result("passed", check, cluster) for check in checks for cluster in ("east", "west")),
        result("not evaluated", "AVL-WIF-008", "east", reason_code="other"),
        no_claims("west"),
        samples.coverage(samples.database()),
        samples.restored(samples.restore()),
        standby(),
    ]


@pytest.fixture
def run_with(tmp_path_factory):
    """Returns the model of `well_run`, with some results replaced, and without some checks or clusters."""

    def load(*changed, without=(), zones=3, nodes=6, owners=OWNERS):
        results = {(data["check"], data["cluster"]): data for data in (*well_run(), *changed)}
        kept = [data for key, data in results.items() if set(key).isdisjoint(without)]
        facts = {"teams": owners, "capabilities": {"nodes": str(nodes), "zones": str(zones)}}
        return reports.load([samples.write_run(tmp_path_factory.mktemp("run"), *kept, **facts)])

    return load


def answers_of(model):
    return run_answers(model, problems(model))


def every_form(model):
    """Returns the terminal, its details, the page, the printed summary and the JSON, without line breaks."""
    overview = Overview(model)
    forms = [
        " ".join(overview.all_lines()),
        " ".join(overview.details()),
        run_page.render(model),
        run_page.render_summary(model),
        json.dumps(json_export.as_json(model)),
    ]
    return [" ".join(form.split()) for form in forms]


def test_well_run_clusters_get_four_times_yes(run_with):
    answers = answers_of(run_with())

    assert [(answer.short, answer.basis) for answer in answers.values()] == [
        (YES, Basis.CONFIGURATION),
        (YES, Basis.REHEARSED),
        (YES, Basis.REHEARSED),
        (YES, Basis.RESTORED),
    ]


@pytest.mark.parametrize("check", DECIDING)
@pytest.mark.parametrize("state", ["deselected", "inconclusive", "not evaluated"])
def test_a_deciding_check_without_a_verdict_costs_only_its_own_answer(run_with, check, state):
    if state == "deselected":
        model = run_with(without=[check])
    else:
        model = run_with(result(state, check, "west", reason_code="needs-real-cluster"))

    shorts = {question: answer.short for question, answer in answers_of(model).items()}

    assert shorts == dict.fromkeys(RunQuestion, YES) | {DECIDING[check]: NOT_KNOWN}


@pytest.mark.parametrize("gap", ["interrupted", "crashed", "unreachable", "changed"])
def test_an_incomplete_run_keeps_a_no_and_gives_no_yes(run_with, gap):
    model = run_with(failure("AVL-WIF-001", finding("volume-topology")))
    if gap == "unreachable":
        model.clusters[1].facts["problem"] = "connection refused"
    elif gap == "changed":
        model.digests = [replace(model.digests[0], verified=False)]
    else:
        setattr(model.runs[0], gap, True)

    shorts = [answer.short for answer in answers_of(model).values()]

    assert shorts == [NOT_KNOWN, NO, NOT_KNOWN, NOT_KNOWN]
    assert not is_nothing_broken(model, problems(model))


@pytest.mark.parametrize(
    ("check", "code"),
    [
        ("TEN-NET-015", "ingress-not-isolated"),
        ("AVL-WIF-002", "volume-topology"),
        ("AVL-WIF-008", "workload-missing"),
        ("RST-COV-001", "not-selected"),
    ],
)
def test_an_exception_does_not_turn_no_into_yes(run_with, check, code):
    model = run_with(failure(check, finding(code)))
    rule = {"check": check, "cluster": "east", "subject": "Deployment shop/web", "code": code}
    rule |= {"reason": "by design", "owner": "sales", "until": TODAY}
    apply(model, [Rule.model_validate(rule)], "exceptions.yaml", TODAY)

    answer = answers_of(model)[DECIDING[check]]

    assert answer.short is NO
    assert answer.is_accepted


@pytest.mark.parametrize("check", [*DRY_RUNS, *BINDINGS])
def test_leaving_out_a_check_of_permissions_gives_no_yes(run_with, check):
    assert answers_of(run_with(without=[check]))[ISOLATION].short is NOT_KNOWN


@pytest.mark.parametrize("subjects", [{}, {"passed": 2}])
def test_isolation_needs_dry_runs_whose_denial_holds_for_the_cluster(run_with, subjects):
    dry_run = result("not evaluated", "TEN-NSP-001", reason_code="needs-write-access")

    assert answers_of(run_with(dry_run | {"subjects": subjects}))[ISOLATION].short is NOT_KNOWN


@pytest.mark.parametrize(
    ("skip", "affected"),
    [
        ("AVL-STO", [SURVIVAL]),
        ("TEN-HIJ-001", [ISOLATION]),
        ("FLT-LBS", [TAKEOVER]),
        ("RST-VEL", [DATA]),
        ("AVL-PRB", []),
        pytest.param("TEN-NET-015", [], id="has-results-anyway"),
    ],
)
def test_a_skipped_check_costs_the_answers_that_depend_on_it(run_with, tmp_path, skip, affected):
    model = run_with()
    model.runs[0].argv = command_line(tmp_path, select([], skip=[skip]))

    shorts = {question: answer.short for question, answer in answers_of(model).items()}

    assert shorts == dict.fromkeys(RunQuestion, YES) | dict.fromkeys(affected, NOT_KNOWN)


def test_a_tenant_that_is_privileged_on_purpose_gets_no_yes(run_with):
    privileged = finding("pod-security-level:privileged", suggestion=True)

    assert answers_of(run_with(failure("TEN-POD-006", privileged)))[ISOLATION].short is NOT_KNOWN


def test_a_single_tenant_is_not_isolated_from_anonymous_users(run_with):
    anonymous = failure("TEN-ACC-011", finding("granted"))
    model = run_with(*one_tenant(), anonymous, without=["west"], owners={"shop": "sales"})

    assert answers_of(model)[ISOLATION].short is NO


def test_the_answer_for_a_single_tenant_names_what_was_taken_for_an_add_on(run_with):
    model = run_with(*one_tenant(), without=["west"], owners=OWNERS | {"payroll": "platform"})

    fact = answers_of(model)[ISOLATION].fact

    assert "payroll" in fact
    assert "kube-system" not in fact


def test_claims_that_were_not_counted_are_not_taken_for_none(run_with):
    unread = result("not evaluated", "RST-COV-001", "west", reason_code="other")

    assert answers_of(run_with(unread))[DATA].short is NOT_KNOWN


@pytest.mark.parametrize(("check", "takeover"), [("AVL-DBS-001", NO), ("AVL-RUN-001", NOT_KNOWN)])
def test_the_broken_replica_of_a_database_counts_in_a_single_cluster(run_with, check, takeover):
    ref = {"kind": "Deployment", "name": "web", "namespace": "shop"}
    broken = failure(check, finding("pods-not-running", object=ref, purpose="database"))
    model = run_with(broken, without=["west"])

    answers = answers_of(model)

    assert (answers[TAKEOVER].short, answers[SURVIVAL].short) == (takeover, NOT_KNOWN)


@pytest.mark.parametrize(("cluster", "expected"), [("west", NOT_KNOWN), ("east", YES)])
def test_a_standby_whose_pods_crash_gets_no_yes(run_with, cluster, expected):
    model = run_with(failure("AVL-RUN-001", finding("pods-not-running"), cluster=cluster))

    assert answers_of(model)[TAKEOVER].short is expected


@pytest.mark.parametrize(
    "doubt",
    [result("inconclusive", "AVL-STO-008"), failure("AVL-CFG-002", finding("no-replication"))],
)
def test_a_rehearsal_does_not_outweigh_unread_storage_or_missing_replication(run_with, doubt):
    assert answers_of(run_with(doubt))[SURVIVAL].short is NOT_KNOWN


def test_the_page_tags_lost_data_with_the_heading_of_the_terminal(run_with):
    model = run_with(failure("RST-COV-001", finding("not-selected")))

    (tag,) = re.findall(r'<span class="kind kind-\d">([^<]+)', run_page.render(model))

    assert tag.upper() in Overview(model).all_lines()


def test_a_failed_test_of_the_user_prevents_every_yes(run_with):
    answers = answers_of(run_with(result("failed", "", nodeid="test_shop.py::test_failover")))

    assert {answer.short for answer in answers.values()} == {NOT_KNOWN}


def test_the_quorum_of_etcd_comes_before_a_deployment_of_any_cluster(run_with):
    quorum = finding("control-plane", namespace="", subject="control plane", seen="1 of 3 remain")
    model = run_with(
        failure("AVL-WIF-002", finding("volume-topology")),
        failure("AVL-WIF-001", finding("control-plane"), quorum, cluster="west"),
    )

    fact = answers_of(model)[SURVIVAL].fact

    assert "west" in fact
    assert quorum["seen"] in fact


@pytest.mark.parametrize(
    ("nodes", "zones", "expected"), [(6, 1, NO), (1, 0, NO), (6, 0, NOT_KNOWN)]
)
def test_a_cluster_without_a_second_zone_gets_no_yes(run_with, nodes, zones, expected):
    skipped = result("not evaluated", "AVL-WIF-001")
    model = run_with(skipped, without=["west"], nodes=nodes, zones=zones)

    assert answers_of(model)[SURVIVAL].short is expected


def test_a_workload_that_was_not_ready_for_the_rehearsal_prevents_a_yes(run_with):
    skipped = finding("not-ready", verdict="not evaluated")
    model = run_with(result("passed", "AVL-WIF-002", findings=[skipped]))

    assert answers_of(model)[SURVIVAL].short is NOT_KNOWN


def test_storage_that_is_not_redundant_prevents_a_yes_although_the_pods_recover(run_with):
    model = run_with(failure("AVL-STO-008", finding("same-node")))

    assert answers_of(model)[SURVIVAL].short is NOT_KNOWN


@pytest.mark.parametrize(
    ("check", "question"),
    [("TEN-NET-002", ISOLATION), ("AVL-NOD-004", SURVIVAL), ("FLT-LOS-001", TAKEOVER)],
)
def test_a_measured_failure_outweighs_configuration_and_rehearsals(run_with, check, question):
    model = run_with(failure(check, finding("down"), impact="disrupt"))

    answer = answers_of(model)[question]

    assert (answer.short, answer.basis) == (NO, Basis.MEASURED)


def test_a_standby_that_is_scheduled_without_its_data_gets_no_yes(run_with):
    missing = finding("data-missing", seen="it has no volume", suggestion=True)
    model = run_with(failure("AVL-WIF-008", missing, cluster="west", tables=standby()["tables"]))

    answer = answers_of(model)[TAKEOVER]

    assert answer.short is NOT_KNOWN
    assert missing["seen"] in answer.fact


def test_a_standby_with_a_database_gets_a_yes_only_from_a_measured_failover(run_with):
    replica = samples.coverage(samples.database(), cluster="west")

    rehearsed = answers_of(run_with(replica))[TAKEOVER]
    measured = answers_of(run_with(replica, result("passed", "FLT-LOS-001")))[TAKEOVER]

    assert (rehearsed.short, measured.short) == (NOT_KNOWN, YES)
    assert "shop/pg" in rehearsed.fact


@pytest.mark.parametrize(
    ("claims", "expected"), [("pg-1, pg-2", NOT_KNOWN), ("pg-1", NOT_APPLICABLE)]
)
def test_takeover_applies_to_one_cluster_whose_database_has_replicas(run_with, claims, expected):
    model = run_with(samples.coverage(samples.database(claims=claims)), without=["west"])

    assert answers_of(model)[TAKEOVER].short is expected


@pytest.mark.parametrize("verdict", ["passed", "not evaluated"])
def test_takeover_applies_to_a_database_standby_with_its_own_workload(run_with, verdict):
    replica = samples.database(data="StatefulSet shop/pg-standby", claims="pg-2")
    model = run_with(samples.coverage(replica), result(verdict, "AVL-DBS-001"), without=["west"])

    assert answers_of(model)[TAKEOVER].short is NOT_KNOWN


@pytest.mark.parametrize(("standby_replicas", "is_named"), [(2, True), (18, False)])
def test_a_yes_says_if_the_standby_must_scale_up_first(run_with, standby_replicas, is_named):
    rehearsal = standby()
    for row in rehearsal["tables"]["standby workloads"]:
        row.update(replicas=18, standby_replicas=standby_replicas)

    answer = answers_of(run_with(rehearsal))[TAKEOVER]

    assert answer.short is YES
    assert ("scale-up" in answer.fact) is is_named


def test_a_standby_that_was_only_inferred_gets_no_yes(run_with):
    assert answers_of(run_with(standby(is_declared=False)))[TAKEOVER].short is NOT_KNOWN


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        (samples.restored(), NOT_KNOWN),
        (samples.restored(samples.restore(days_ago=400)), NOT_KNOWN),
        (samples.restored(samples.restore("failed")), NO),
        (samples.coverage(samples.database(), samples.point()), NOT_KNOWN),
        (samples.coverage(samples.database(survives="volume")), NO),
        (samples.coverage(samples.database(**samples.NO_BACKUP)), NO),
        (result("passed", "RST-COV-001"), NOT_KNOWN),
    ],
    ids=["never", "long-ago", "failed", "partly", "in-cluster", "no-backup", "earlier-release"],
)
def test_data_needs_a_backup_elsewhere_and_a_real_restore(run_with, changed, expected):
    assert answers_of(run_with(changed))[DATA].short is expected


@pytest.mark.parametrize(
    ("mistake", "expected"),
    [
        (finding("data-not-on-claim,entrypoint-bypassed"), NOT_KNOWN),
        (finding("data-not-on-claim", name="other"), YES),
        (finding("entrypoint-bypassed"), YES),
    ],
)
@pytest.mark.parametrize("check", ["AVL-CFG-001", "AVL-CFG-002"])
def test_the_backup_of_a_claim_beside_the_data_directory_gives_no_yes(
    run_with, check, mistake, expected
):
    database = samples.coverage(samples.database(workload="Deployment shop/web"))
    model = run_with(database, failure(check, mistake | {"suggestion": check == "AVL-CFG-002"}))

    assert answers_of(model)[DATA].short is expected


def test_one_cluster_with_one_tenant_and_no_claims_has_one_question_that_applies(run_with):
    model = run_with(*one_tenant(), no_claims("east"), without=["west"], owners={"shop": "sales"})

    shorts = [answer.short for answer in answers_of(model).values()]

    assert shorts == [NOT_APPLICABLE, YES, NOT_APPLICABLE, NOT_APPLICABLE]


@pytest.mark.parametrize(
    ("checks", "expected"),
    [
        (["TEN-NET-015"], []),
        ([""], []),
        ([f"TEN-ANY-{number:03}" for number in range(FEWEST_CHECKS)], [ISOLATION]),
    ],
    ids=["one-check", "own-test", "one-suite"],
)
def test_a_run_answers_only_what_it_was_asked(tmp_path, checks, expected):
    record = samples.write_run(tmp_path, *(result("passed", check) for check in checks))

    assert list(answers_of(reports.load([record]))) == expected


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        (failure("AVL-WIF-001", finding("volume-topology")), True),
        (failure("AVL-RUN-001", finding("pods-not-running")), False),
        (result("inconclusive", "AVL-RUN-001", "west"), False),
        (result("not evaluated", "AVL-RUN-002", "west"), False),
    ],
)
def test_nothing_is_broken_only_if_every_cluster_shows_that(run_with, changed, expected):
    model = run_with(changed)

    assert is_nothing_broken(model, problems(model)) is expected


def test_every_form_has_the_answers_and_the_terminal_opens_with_them(run_with):
    model = run_with(failure("AVL-WIF-001", finding("volume-topology")))

    assert Overview(model).all_lines()[0].startswith(ISOLATION)
    for form in every_form(model):
        for question, answer in answers_of(model).items():
            assert question in form
            assert answer.fact in form


def test_the_answers_of_a_team_name_no_other_team_and_do_not_rely_on_what_is_hidden(run_with):
    own_pass = finding("", verdict="passed")
    model = run_with(
        failure("AVL-WIF-001", finding("volume-topology", namespace="payroll")),
        failure("TEN-POD-006", finding("pod-security-level", namespace="payroll"), own_pass)
        | {"subjects": {"failed": 1, "passed": 1}},
        samples.coverage(samples.database(), samples.point("pay", "payroll", **samples.NO_BACKUP)),
    )

    own = teams.select(model, ["sales"])

    assert "payroll" in answers_of(model)[DATA].fact
    assert answers_of(own)[ISOLATION].short is NOT_KNOWN
    assert not [form for form in every_form(own) if "payroll" in form]


def test_a_fact_from_a_cluster_cannot_become_markup(run_with):
    model = run_with(failure("AVL-WIF-001", finding("quota", seen="\x1b[2J<img src=x>")))

    terminal, _, page, summary, _ = every_form(model)

    assert "\x1b" not in terminal
    assert "<img src=x" not in page + summary


def test_the_affected_workloads_stand_under_their_root_cause(run_with):
    cause = {"name": "too-few-nodes", "title": "One node is missing", "remedy": "Add a node."}
    findings = [finding("insufficient-capacity", name, caused_by=cause) for name in ("api", "web")]

    *forms, _ = every_form(run_with(failure("AVL-WIF-002", *findings)))

    for form in forms:
        assert "shop/api and shop/web" in form.partition(cause["title"])[2]


@pytest.mark.parametrize("seed", range(20))
def test_the_entries_and_the_footer_add_up_to_the_heading(run_with, seed):
    rng = random.Random(seed)  # noqa: S311 - test data
    failures = [failure("APP-OUT-999", finding("down"))]
    for number in range(rng.randrange(25)):
        names = rng.sample(range(30), rng.randint(1, 7))
        findings = [finding("down", f"web{name}", suggestion=rng.random() < 0.2) for name in names]
        cluster = rng.choice(["east", "west"])
        failures.append(failure(f"APP-OUT-{number:03}", *findings, cluster=cluster))
    overview = Overview(run_with(*failures))

    for lines in (overview.all_lines(), overview.lines(rng.randint(15, 45))):
        screen = "\n".join(lines)
        (total,) = re.findall(r"^(\d+) problems?\b.*most urgent first", screen, re.MULTILINE)
        entries = re.findall(r"(?:\((\d+) problems\) )?\[[\w.-]+\]$", screen, re.MULTILINE)
        further = re.findall(r"(\d+) more problem", screen)

        assert sum(int(count or 1) for count in entries + further) == int(total), screen


def test_a_dns_without_a_ready_pod_is_broken_and_not_accepted_with_a_single_pod(run_with):
    down = finding("too-few-ready-pods:0", subject="Service kube-system/kube-dns")
    model = run_with(failure("AVL-DNS-001", down))
    terms = {"object": "Cluster east", "reason": "small", "until": TODAY}
    causes = ("single-dns-pod", "dns-not-redundant")

    outcome = apply(model, [Rule(problem=cause, **terms) for cause in causes], today=TODAY)

    assert not outcome.accepted
    assert [(p.cause, p.consequence) for p in problems(model)] == [("dns-down", Consequence.BROKEN)]
    assert answers_of(model)[SURVIVAL].short is NO


@pytest.mark.parametrize("code", ["entry-point-not-spread", "background-work-confined"])
def test_a_workload_that_cannot_leave_its_node_prevents_a_yes(run_with, code):
    skipped = finding(code, verdict="not evaluated")
    model = run_with(result("passed", "AVL-WIF-002", findings=[skipped]))

    answer = answers_of(model)[SURVIVAL]

    assert answer.short is NOT_KNOWN
    assert "shop/web" in answer.fact


@pytest.mark.parametrize("has_claims", [False, True])
def test_data_on_a_volume_without_a_claim_is_not_known_to_come_back(run_with, has_claims):
    coverage = samples.coverage(samples.database()) if has_claims else no_claims("east")
    skipped = finding("inline-volume", "uploads", verdict="not evaluated")
    coverage["findings"] = [*coverage.get("findings", ()), skipped]

    answer = answers_of(run_with(coverage, without=["west"]))[DATA]

    assert answer.short is NOT_KNOWN
    assert "shop/uploads" in answer.fact


def test_an_answer_that_names_a_problem_says_what_is_not_known(run_with):
    model = run_with(failure("AVL-API-003", finding("too-few-api-servers")))
    (problem,) = problems(model)

    answer = answers_of(model)[SURVIVAL]

    assert answer.short is NOT_KNOWN
    _, _, after_title = answer.fact.partition(problem.title)
    assert "whether" in after_title
