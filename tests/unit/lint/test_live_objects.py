"""The linter's rules on the objects of a cluster: what is a problem, what is a suggestion, and what is left out."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.setting_mistakes import check_settings
from pytest_k8sha.checks.restore.backup_mistakes import check_backups
from pytest_k8sha.checks.tenancy.policy_mistakes import check_policies
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge

CLIENT = {"role": "client"}
NAMESPACES = {"namespaceSelector": {"matchLabels": {"team": "front"}}}
PODS = {"podSelector": {"matchLabels": CLIENT}}


class Lists:
    def __init__(self, objects, forbidden):
        self.objects = objects
        self.forbidden = forbidden

    def of_kind(self, group, kind):
        if kind in self.forbidden:
            raise ApiError(403, method="GET", path="/", reason="Forbidden", message="forbidden")
        return [obj for obj in self.objects if obj["kind"] == kind and group_of(obj) == group]

    def list(self, _version, kind, namespace=""):
        objects = self.of_kind("", kind)
        return [obj for obj in objects if namespace in {"", obj["metadata"].get("namespace")}]


def judged(check, objects, *arguments, forbidden=(), is_twin=False):
    cluster = SimpleNamespace(
        snapshot=Lists(objects, forbidden),
        kinds=[SimpleNamespace(group=group_of(obj)) for obj in objects],
        capabilities=SimpleNamespace(is_twin=is_twin),
    )
    judge = Judge()
    check(cluster, *arguments, judge)
    return judge


def failures(judge):
    failed = [finding for finding in judge.findings if finding.is_failed]
    return {each.code: "suggestion" if each.suggestion else "problem" for each in failed}


def manifest(api_version, kind, path, labels=None, **spec):
    namespace, _, name = path.rpartition("/")
    metadata = {"name": name, "namespace": namespace, "labels": labels or {}}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def stateful_set(image):
    template = {
        "metadata": {"labels": {"app": "db"}},
        "spec": {"containers": [{"name": "db", "image": image}]},
    }
    return manifest("apps/v1", "StatefulSet", "back/db", replicas=2, template=template)


@pytest.mark.parametrize(
    ("peers", "pods", "expected"),
    [
        ([NAMESPACES, PODS], {"front/web": CLIENT, "front/other": {}}, ["problem"]),
        ([PODS, NAMESPACES], {"front/web": CLIENT, "front/other": {}}, ["problem"]),
        ([NAMESPACES, PODS], {"front/web": CLIENT}, ["suggestion"]),
        ([NAMESPACES | PODS], {"front/web": CLIENT, "front/other": {}}, []),
        ([NAMESPACES, PODS], {"front/other": {}}, []),
        ([NAMESPACES, PODS], {"front/web": CLIENT, "front/other": {}, "back/job": CLIENT}, []),
    ],
    ids=["split", "reversed", "only clients", "combined", "no client", "local client"],
)
def test_two_peers_are_a_problem_only_if_the_pods_show_the_mistake(peers, pods, expected):
    ingress = [{"from": peers}]
    objects = [
        manifest("v1", "Namespace", "front", {"team": "front"}),
        manifest(
            "networking.k8s.io/v1", "NetworkPolicy", "back/db", podSelector={}, ingress=ingress
        ),
        manifest("v1", "Pod", "back/db"),
        *(manifest("v1", "Pod", path, labels) for path, labels in pods.items()),
    ]

    assert list(failures(judged(check_policies, objects, [])).values()) == expected


def test_unreadable_policies_do_not_pass():
    verdict, _ = judged(check_policies, [], [], forbidden=["NetworkPolicy"]).conclude()

    assert verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("kind", ["StatefulSet", "Job", "Service"])
def test_servers_neither_pass_nor_fail_without_a_kind_that_decides(kind):
    service = manifest("v1", "Service", "back/db", selector={"app": "db"})

    judge = judged(check_settings, [stateful_set("postgres:16"), service], [], forbidden=[kind])

    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("kind", "expected"), [("CronJob", Verdict.INCONCLUSIVE), ("DaemonSet", Verdict.PASSED)]
)
def test_backups_pass_only_if_every_kind_of_backup_was_read(kind, expected):
    schedule = manifest("velero.io/v1", "Schedule", "velero/daily", template={})

    assert judged(check_backups, [schedule], forbidden=[kind]).conclude()[0] is expected


def backup_with_hook():
    hook = {"exec": {"container": "old", "command": ["sync"]}}
    resource = {"labelSelector": {"matchLabels": {"app": "db"}}, "pre": [hook]}
    template = {"hooks": {"resources": [resource]}}
    return manifest("velero.io/v1", "Schedule", "velero/daily", template=template)


def backup_with_dump():
    container = {"name": "dump", "image": "postgres:17", "command": ["pg_dump", "-h", "db"]}
    job = {"spec": {"template": {"spec": {"containers": [container]}}}}
    return manifest("batch/v1", "CronJob", "back/dump", schedule="@daily", jobTemplate=job)


@pytest.mark.parametrize(
    ("backup", "kind"),
    [
        (backup_with_hook, "StatefulSet"),
        (backup_with_dump, "StatefulSet"),
        (backup_with_dump, "Service"),
    ],
)
def test_a_hook_or_a_dump_does_not_pass_without_the_objects_that_it_refers_to(backup, kind):
    assert judged(check_backups, [backup()]).conclude()[0] is Verdict.PASSED

    judge = judged(check_backups, [backup()], forbidden=[kind])

    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert [finding for finding in judge.findings if finding.is_passed] == []


@pytest.mark.parametrize(
    ("is_twin", "expected"), [(False, Verdict.FAILED), (True, Verdict.NOT_EVALUATED)]
)
def test_an_admission_policy_is_judged_only_with_its_real_text(is_twin, expected):
    template = manifest(
        "templates.gatekeeper.sh/v1",
        "ConstraintTemplate",
        "images",
        crd={"spec": {"names": {"kind": "Images"}}},
        targets=[{"rego": "image := input.review.object.spec.containers[_].image"}],
    )

    verdict, _ = judged(check_policies, [template], [], is_twin=is_twin).conclude()

    assert verdict is expected


@pytest.mark.parametrize(
    ("address", "expected"), [("10.96.0.9", "problem"), ("None", "suggestion")]
)
def test_separate_servers_are_a_problem_only_behind_one_address(address, expected):
    service = manifest("v1", "Service", "back/db", selector={"app": "db"}, clusterIP=address)

    judge = judged(check_settings, [stateful_set("postgres:16"), service], [])

    assert failures(judge) == {"no-replication": expected}


def test_the_owner_is_reported_and_not_the_workload_that_it_generates():
    owner = manifest("rabbitmq.com/v1beta1", "RabbitmqCluster", "back/queue", replicas=2)
    generated = stateful_set("etcd:3.5")
    generated["metadata"]["ownerReferences"] = [{"kind": owner["kind"], "controller": True}]

    (finding,) = judged(check_settings, [owner, generated], []).findings

    assert (finding.object.kind, finding.code) == ("RabbitmqCluster", "even-quorum")


@pytest.mark.parametrize(
    ("options", "expected"), [("", {"no-pipefail": "problem"}), ("set -eo pipefail; ", {})]
)
def test_a_hook_that_hides_a_failed_dump_is_a_problem(options, expected):
    command = ["bash", "-c", f"{options}pg_dump shop | gzip > /data/shop.gz"]
    hooks = {"resources": [{"pre": [{"exec": {"command": command}}]}]}
    schedule = manifest("velero.io/v1", "Schedule", "velero/daily", template={"hooks": hooks})

    assert failures(judged(check_backups, [schedule])) == expected
