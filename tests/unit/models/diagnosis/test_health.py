"""Lasting failures are reported once, under their cause. What is new, paused, finished or harmless is not."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from pytest_k8sha.clusters.kube.listing.summaries import summarize
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.models.diagnosis import findings
from pytest_k8sha.models.diagnosis.state import ClusterState
from pytest_k8sha.results.problems import joining, problems
from pytest_k8sha.results.problems.cause_table import cause_table
from pytest_k8sha.results.problems.model import Consequence
from tests.detection import codes, failures
from tests.unit.cli.test_problem_commands import failure
from tests.unit.results.test_findings import model_of

NOW = 1_700_000_000
HOUR = 3600


def ago(seconds):
    return datetime.fromtimestamp(NOW - seconds, UTC).isoformat()


def make(kind, name="a", *, spec=None, status=None, owner=None, age=2 * DAY, **metadata):
    api_version, _, kind = kind.rpartition("/")
    metadata = {
        "name": name,
        "namespace": "shop",
        "uid": kind + name,
        "creationTimestamp": ago(age),
        **metadata,
    }
    if owner:
        metadata["ownerReferences"] = [{**reference(owner), "controller": True}]
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": metadata,
        "spec": spec or {},
        "status": status or {},
    }


def reference(obj):
    names = {key: obj["metadata"][key] for key in ("name", "namespace", "uid")}
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], **names}


def conditions(text, age=HOUR, **fields):
    """Returns a status for a text such as ``Ready/False/Reason Synced/True``."""
    items = [
        dict(zip(("type", "status", "reason"), word.split("/"), strict=False))
        for word in text.split()
    ]
    return {"conditions": [{**item, "lastTransitionTime": ago(age), **fields} for item in items]}


def custom(status, name="a", **fields):
    return summarize(
        make("example.com/v1/Cache", name, status=status, **fields), "example.com/v1", "Cache"
    )


def node(text="Ready/True", age=HOUR, **fields):
    return make("v1/Node", "n", namespace="", status=conditions(text, age), **fields)


def pending(age=HOUR, **fields):
    return make("v1/Pod", status=conditions("PodScheduled/False/Unschedulable", age), **fields)


def state_of(*objects, **fields):
    return ClusterState(NOW, grouped(((group_of(o), o["kind"]), o) for o in objects), **fields)


def judged(*objects, **fields):
    return list(findings.of_status(state_of(*objects, **fields)))


def problems_of(reported, *others):
    result = failure("AVL-RUN-002", *(finding.as_dict() for finding in reported))
    return problems(model_of(result, *others, east="uid"))


BROKEN = conditions("Ready/False/SyncFailed")


@pytest.mark.parametrize(
    "status",
    [
        BROKEN,
        conditions("Stalled/True", 15),
        conditions("Ready/Unknown Reconciling/True"),
        conditions("Available/True Degraded/True"),
        conditions("Ready/True ContinuousArchiving/False/ContinuousArchivingFailing"),
        conditions("NotReady/True"),
        conditions("ComparisonError"),
        conditions("AllReplicasReady/False"),
        {"parents": [{"parentRef": {"name": "edge"}, **conditions("ResolvedRefs/False")}]},
        {"phase": "FailedValidation"},
        {"health": {"status": "Degraded"}},
        {"error": {"message": "no space"}},
    ],
)
def test_a_failure_of_an_unknown_kind_is_reported(status):
    assert failures(judged(custom(status))) == [("Cache shop/a", "failed-status")]


@pytest.mark.parametrize(
    "status",
    [
        conditions("Ready/True Active/False/ScalerNotActive Fallback/False Paused/Unknown"),
        conditions("Ready/True Drifted/True Warning/True Cordoned/False ClusterSetEmpty/True"),
        conditions("Degraded/False/NoErrors NoErrors/True UpdateAvailable/False"),
        conditions("Ready/True BackupReady/False"),
        conditions("Ready/False/NoTraffic"),
        conditions("Ready/False ReconciliationPaused/True"),
        conditions("Ready/False", severity="Info"),
        conditions("Ready/False/SyncFailed", 60),
        conditions("Ready/False/Creating", 600),
        {"phase": "Completed"},
        {"conditions": "none", "phase": [], "listeners": [1, {"conditions": [None, {}]}]},
    ],
)
def test_a_harmless_recent_or_malformed_status_is_not(status):
    assert not failures(judged(custom(status)))


@pytest.mark.parametrize(
    "fields",
    [
        {"spec": {"suspend": True}},
        {"spec": {"replicas": 0}},
        {"spec": {"runStrategy": "Halted"}},
        {"annotations": {"example.com/hibernation": "on"}},
        {"namespace": "k8sha-probe"},
    ],
)
def test_what_is_not_meant_to_work_is_not_broken(fields):
    assert judged(custom(BROKEN, **fields)) == []


def test_a_status_of_an_earlier_spec_counts_only_after_the_controller_had_time():
    def changed(status, age):
        writes = [{"time": ago(age)}, {"time": ago(DAY), "subresource": "status"}]
        return custom({**status, "observedGeneration": 1}, generation=2, managedFields=writes)

    assert not failures(judged(changed(BROKEN, 300)))
    assert failures(judged(changed(conditions("Ready/True"), HOUR)))


def test_a_retry_neither_resolves_a_finding_nor_makes_it_new():
    (first,) = judged(custom(BROKEN))
    (retry,) = judged(custom(conditions("Ready/Unknown/Progressing", 5)))
    (last,) = judged(custom(conditions("Stalled/True/RetriesExceeded")))

    assert (retry.subject, retry.verdict) == (first.subject, "not evaluated")
    assert (last.subject, last.code) == (first.subject, first.code)


def test_a_symptom_does_not_age_in_a_snapshot_or_a_cached_list():
    read = NOW - HOUR + 5
    assert not failures(judged(custom(BROKEN), copied_at=read))
    assert not failures(judged(custom(BROKEN), listed_at={("example.com", "Cache"): read}))


def test_system_namespaces_count_unless_others_are_selected():
    broken = custom(BROKEN, namespace="kube-system")
    assert failures(judged(broken))
    assert not judged(broken, namespaces=["shop"])


def test_the_words_of_the_cluster_are_redacted():
    status = conditions("Ready/False/s3cr3t", message="login with s3cr3t was refused")
    (finding,) = judged(custom(status))

    assert "was refused" in finding.seen
    assert "s3cr3t" not in str(finding.as_dict())


def test_a_pending_pod_waits_less_if_its_cause_is_proven_and_more_if_a_node_may_come():
    misplaced = pending(15, spec={"nodeSelector": {"pool": "gone"}})

    assert codes(judged(node(), misplaced)) == ["unschedulable"]
    assert not failures(judged(node(), pending(15)))
    assert not failures(judged(node(), misplaced, may_get_node=lambda _: True))
    assert not judged(node(), pending(spec={"priority": -10}))


@pytest.mark.parametrize(
    ("reason", "exit_code", "restarts", "age", "expected"),
    [
        ("OOMKilled", 137, 2, HOUR, True),
        ("Error", 1, 9, HOUR, True),
        ("OOMKilled", 137, 1, HOUR, False),
        ("Error", 1, 9, 1.5 * DAY, False),
        ("Completed", 0, 40, HOUR, False),
        ("Unknown", 255, 9, HOUR, False),
    ],
)
def test_a_ready_pod_counts_while_it_keeps_being_killed(reason, exit_code, restarts, age, expected):
    last = {"terminated": {"reason": reason, "exitCode": exit_code, "finishedAt": ago(age)}}
    container = {"name": "main", "ready": True, "restartCount": restarts, "lastState": last}
    pod = make("v1/Pod", spec={"nodeName": "n"}, status={"containerStatuses": [container]})

    assert bool(failures(judged(pod))) is expected


def test_a_cron_job_is_broken_until_a_later_job_succeeds():
    cron = make("batch/v1/CronJob")
    failed = make(
        "batch/v1/Job", "a-1", owner=cron, status=conditions("Failed/True/BackoffLimitExceeded")
    )
    running = make("batch/v1/Job", "a-2", owner=cron, age=60, status={"active": 1})
    complete = {**running, "status": {"completionTime": ago(5)}}

    assert failures(judged(cron, failed, running)) == [("CronJob shop/a", "run-failed")]
    assert not judged(cron, failed, complete)
    assert not judged({**cron, "status": {"lastSuccessfulTime": ago(5)}}, failed)
    assert not judged({**cron, "spec": {"suspend": True}}, failed)


@pytest.mark.parametrize(
    ("name", "mode", "expected"),
    [
        ("fast", "Immediate", True),
        ("fast", "WaitForFirstConsumer", False),
        ("other", "WaitForFirstConsumer", True),
    ],
)
def test_a_claim_may_wait_only_for_its_first_pod(name, mode, expected):
    storage = make("storage.k8s.io/v1/StorageClass", name, namespace="") | {
        "volumeBindingMode": mode
    }
    claim = make(
        "v1/PersistentVolumeClaim", spec={"storageClassName": "fast"}, status={"phase": "Pending"}
    )

    assert bool(failures(judged(storage, claim))) is expected


@pytest.mark.parametrize(
    ("limit", "replicas", "verdicts"),
    [
        ("True/TooManyReplicas", 10, ["failed"]),
        ("False", 8, ["not evaluated"]),
        ("True/TooFewReplicas", 2, []),
    ],
)
def test_the_finding_of_an_autoscaler_stays_open_near_its_maximum(limit, replicas, verdicts):
    status = {"currentReplicas": replicas, **conditions(f"ScalingLimited/{limit}")}
    spec = {"minReplicas": 2, "maxReplicas": 10}
    autoscaler = make("autoscaling/v2/HorizontalPodAutoscaler", spec=spec, status=status)

    assert [finding.verdict for finding in judged(autoscaler)] == verdicts


def test_a_deployment_of_placeholders_may_be_unavailable():
    spare = make("apps/v1/Deployment", status=conditions("Available/False"))
    assert not judged(spare, pending(owner=spare, spec={"priority": -10}))


@pytest.mark.parametrize(("pressure", "count"), [("DiskPressure", 1), ("PIDPressure", 2)])
def test_pressure_joins_only_the_shortage_of_its_resource(pressure, count):
    check, _, code = cause_table().causes["node-disk-nearly-full"].checks[0].partition(" ")
    full = failure(check, Finding.failed(node(), "95 %", code=code or "any").as_dict())

    assert len(problems_of(judged(node(f"Ready/True {pressure}/True")), full)) == count


def test_a_cordoned_node_has_time_to_reboot():
    assert codes(judged(node("Ready/Unknown", 300))) == ["node-not-ready"]
    assert not failures(judged(node("Ready/Unknown", 300, spec={"unschedulable": True})))


def warned(obj, reason, count, last):
    times = {"firstTimestamp": ago(HOUR), "lastTimestamp": ago(last)}
    event = {
        "type": "Warning",
        "reason": reason,
        "count": count,
        "involvedObject": reference(obj),
        **times,
    }
    return lambda *objects: codes(list(findings.of_events(state_of(*objects), [event])))


def test_rejected_pods_count_until_they_exist():
    database = make("apps/v1/StatefulSet", spec={"replicas": 1})
    codes_with = warned(database, "FailedCreate", 5, 900)

    assert codes_with(database) == ["pods-not-created"]
    assert not codes_with(database, make("v1/Pod", owner=database))
    assert not codes_with(make("apps/v1/StatefulSet", uid="replaced"))


@pytest.mark.parametrize(
    ("reason", "count", "last", "expected"),
    [
        ("Unhealthy", 50, 60, True),
        ("Unhealthy", 4, 60, False),
        ("Unhealthy", 50, 1800, False),
        ("DNSConfigForming", 50, 60, False),
    ],
)
def test_the_warnings_of_a_ready_pod_must_be_frequent_and_current(reason, count, last, expected):
    pod = make("v1/Pod", status=conditions("Ready/True", DAY))
    assert bool(warned(pod, reason, count, last)(pod)) is expected


def test_evictions_belong_to_the_node_under_pressure():
    pod = make(
        "v1/Pod", age=HOUR, spec={"nodeName": "n"}, status={"phase": "Failed", "reason": "Evicted"}
    )
    (problem,) = problems_of(judged(node("Ready/True DiskPressure/True"), pod))

    assert (problem.object, len(problem.findings)) == ("Node n", 2)


def test_a_terminating_namespace_belongs_to_the_finalizer_that_holds_it():
    namespace = make("v1/Namespace", "shop", namespace="", deletionTimestamp=ago(HOUR))
    held = custom(BROKEN, deletionTimestamp=ago(HOUR), finalizers=["example.com/cleanup"])
    (problem,) = problems_of(judged(namespace, held))

    assert problem.object == "Cache shop/a"
    assert "example.com/cleanup" in problem.title


def test_references_and_owners_lead_to_the_cause():
    client = custom(BROKEN, "client", spec={"serverRef": {"kind": "Cache", "name": "a"}})
    server = custom(BROKEN)
    members = make("apps/v1/StatefulSet", owner=server)
    (problem,) = problems_of(judged(client, server, members, pending(owner=members)))

    assert (problem.object, len(problem.findings)) == ("StatefulSet shop/a", 3)


def test_objects_that_refer_to_each_other_are_one_problem():
    pair = [
        custom(BROKEN, name, spec={"dependsOn": [{"name": other}]}) for name, other in ("ab", "ba")
    ]
    (problem,) = problems_of(judged(*pair))

    assert len(problem.findings) == 2


@pytest.mark.parametrize("check", ["AVL-RUN-001", "AVL-STS-003", "AVL-STA-006", "AVL-WIF-006"])
def test_a_symptom_joins_the_problem_of_another_check_and_keeps_its_id(check):
    database = make("apps/v1/StatefulSet")
    known = failure(check, Finding.failed(database, "no node", code="any").as_dict())
    (before,) = problems(model_of(known, east="uid"))
    (after,) = problems_of(judged(database, pending(owner=database)), known)

    assert (after.id, after.consequence) == (before.id, Consequence.BROKEN)


def test_what_is_running_out_has_its_own_label_and_follows_what_is_broken():
    full = Finding.failed(make("apps/v1/Deployment"), "95 %", code="container-memory")
    broken, running_out = problems_of(
        judged(custom(BROKEN)), failure("AVL-USE-001", full.as_dict())
    )

    assert running_out.checks == ["AVL-USE-001"]
    assert running_out.label != broken.label == Consequence.BROKEN.label


@pytest.mark.parametrize(
    ("status", "count"), [({"phase": "Waiting"}, 1), (conditions("Ready/True"), 0)]
)
def test_an_unready_pod_counts_unless_its_operator_calls_itself_ready(status, count):
    owner = custom(status)
    containers = {"containerStatuses": [{"name": "db", "state": {"running": {}}}]}
    pod = make("v1/Pod", owner=owner, status=conditions("Ready/False") | containers)
    pod["spec"]["nodeName"] = "n"

    assert failures(judged(owner, pod)) == [("Cache shop/a", "failed-status")] * count


@pytest.mark.parametrize(
    ("kind", "age", "count"),
    [("Backup", 3 * DAY, 1), ("Backup", HOUR, 0), ("Workflow", 3 * DAY, 0)],
)
def test_a_backup_must_not_run_for_days(kind, age, count):
    run = make(f"example.com/v1/{kind}", status={"phase": "Running", "startedAt": ago(age)})
    assert len(judged(summarize(run, "example.com/v1", kind))) == count


def test_a_missing_permission_of_a_controller_is_quoted():
    message = (
        'User "system:serviceaccount:shop:operator" cannot update resource "leases" in API group ""'
    )
    (finding,) = judged(custom(conditions("Degraded/True/Lease_SyncError", message=message)))
    assert f"Lease_SyncError: {message}" in finding.seen


def test_an_unrelated_problem_does_not_hide_a_symptom():
    web = make(
        "apps/v1/Deployment", status=conditions("Progressing/False/ProgressDeadlineExceeded")
    )
    script = failure("AVL-CFG-001", Finding.failed(web, "a typo", code="any").as_dict())

    assert len(problems_of(judged(web), script)) == 2


def test_every_cause_that_explains_a_symptom_exists():
    names = set(joining.EXPLAINED_BY).union(*joining.EXPLAINED_BY.values())
    assert names - cause_table().causes.keys() == set()


def evicted_pods(count, owner=None):
    status = {"phase": "Failed", "reason": "Evicted"}
    return [
        make("v1/Pod", f"web-{i}", age=HOUR, owner=owner, status=status, labels={"app": "web"})
        for i in range(count)
    ]


@pytest.mark.parametrize(
    ("count", "selection"),
    [(2, {"web-0", "web-1"}), (50, {"app=web", "--field-selector=status.phase=Failed"})],
)
def test_the_remedy_for_evictions_deletes_the_pods_that_would_keep_the_finding(count, selection):
    owner = make("apps/v1/ReplicaSet")

    (finding,) = judged(owner, *evicted_pods(count, owner))

    assert {"delete", *selection} <= set(finding.remedy.split("`")[1].split())


def test_no_remedy_deletes_an_evicted_pod_that_nothing_replaces():
    (finding,) = judged(*evicted_pods(1))

    assert "kubectl" not in finding.remedy
