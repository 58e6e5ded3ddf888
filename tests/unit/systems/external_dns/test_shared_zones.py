"""When the controllers of two clusters conflict, and which TTLs count against the RTO."""

from __future__ import annotations

import pytest
import yaml

from pytest_k8sha import Judge
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.systems.external_dns import records
from pytest_k8sha.systems.external_dns.checks import Publisher, judge_shared, judge_ttl
from tests.load_balancer_samples import changed

OWNER = ("OWNER_ID, value: east", "OWNER_ID, value: west")
RECORDS = (
    "set-identifier: east",
    "set-identifier: west",
    "setIdentifier: east",
    "setIdentifier: west",
)
ROLE = ("PRIMARY", "SECONDARY")
OTHER_NAMES = ("shop.example", "store.example", "api.example", "rpc.example")
NO_FILTER = (", --domain-filter=example.com", "")


def publisher(cluster: str, *edits: str) -> Publisher:
    objects = list(yaml.safe_load_all(changed("dns.yaml", *edits)["dns.yaml"]))
    scope = Scope(lambda *kind: [obj for obj in objects if (group_of(obj), obj["kind"]) == kind])
    (controller,) = records.controllers(scope)
    return Publisher(cluster, controller, [*controller.records(scope)])


@pytest.mark.parametrize(
    ("edits", "verdict", "codes"),
    [
        ((*OWNER, *RECORDS, *ROLE), Verdict.PASSED, set()),
        ((*RECORDS, *ROLE), Verdict.FAILED, {"shared-owner-id"}),
        (OTHER_NAMES, Verdict.FAILED, {"shared-owner-id"}),
        (
            (*OTHER_NAMES, "--policy=sync", "--policy=sync, --txt-prefix=west-"),
            Verdict.PASSED,
            set(),
        ),
        ((*OTHER_NAMES, *NO_FILTER), Verdict.INCONCLUSIVE, set()),
        ((*RECORDS, *ROLE, "value: east}]", "valueFrom: {}}]"), Verdict.INCONCLUSIVE, set()),
        (OWNER, Verdict.FAILED, {"record-contested"}),
        ((*OWNER, *RECORDS), Verdict.FAILED, {"same-role"}),
        (
            (*OWNER, *RECORDS, *ROLE, 'aws-weight: "50"', "aws-region: west"),
            Verdict.FAILED,
            {"mixed-policies"},
        ),
    ],
)
def test_two_clusters_in_one_zone(
    edits: tuple[str, ...], verdict: Verdict, codes: set[str]
) -> None:
    judge = Judge()
    judge_shared(judge, [publisher("east"), publisher("west", *edits)])
    assert (judge.conclude()[0], {finding.code for finding in judge.findings if finding.code}) == (
        verdict,
        codes,
    )


@pytest.mark.parametrize(
    "edits", [("filter=example.com", "filter=myexample.com"), ("=aws", "=google")]
)
def test_clusters_in_separate_zones_may_share_an_owner_id(edits: tuple[str, ...]) -> None:
    with pytest.raises(NotEvaluated, match="same DNS zone"):
        judge_shared(Judge(), [publisher("east"), publisher("west", *edits)])


@pytest.mark.parametrize(
    ("edits", "verdict"),
    [
        ((), Verdict.PASSED),
        (('ttl: "30"', "ttl: 3m"), Verdict.FAILED),
        (('ttl: "30"', "ttl: 30 s"), Verdict.INCONCLUSIVE),
        (("    recordTTL: 30\n", ""), Verdict.INCONCLUSIVE),
    ],
)
def test_the_ttl_must_be_below_the_rto(edits: tuple[str, ...], verdict: Verdict) -> None:
    judge = Judge()
    judge_ttl(judge, [publisher("east", *edits)], 180)
    assert judge.conclude()[0] is verdict


def test_one_owner_id_is_harmless_without_deletions_and_with_separate_set_identifiers() -> None:
    upsert = ("--policy=sync", "--policy=upsert-only")
    judge_shared(
        judge := Judge(), [publisher("east", *upsert), publisher("west", *upsert, *RECORDS, *ROLE)]
    )
    assert judge.conclude()[0] is Verdict.PASSED


@pytest.mark.parametrize(
    ("flag", "names"), [("", {"api"}), (", --publish-internal-services", {"api", "shop"})]
)
def test_a_cluster_ip_is_published_only_with_a_flag(flag: str, names: set[str]) -> None:
    east = publisher(
        "east", "type: LoadBalancer", "type: ClusterIP", "--policy=sync", f"--policy=sync{flag}"
    )
    assert {record.name.split(".")[0] for record in east.records} == names


def test_the_tls_hosts_of_an_ingress_are_published() -> None:
    ingress = {
        "kind": "Ingress",
        "metadata": {},
        "spec": {"tls": [{"hosts": ["shop.example.com"]}]},
    }
    assert [record.name for record in records.records_of(ingress)] == ["shop.example.com"]


ENV_FROM = ("        env:", "        envFrom: [{secretRef: {name: credentials}}]\n        env:")
NO_POLICY = (", --policy=sync", "")


@pytest.mark.parametrize(
    ("east", "west", "verdict"),
    [
        ((), ENV_FROM, Verdict.INCONCLUSIVE),
        ((*ENV_FROM, *NO_POLICY), (*ENV_FROM, *NO_POLICY), Verdict.INCONCLUSIVE),
        (ENV_FROM, ENV_FROM, Verdict.FAILED),
        ((), (*ENV_FROM, *OWNER), Verdict.PASSED),
    ],
)
def test_env_from_does_not_hide_a_shared_owner(
    east: tuple[str, ...], west: tuple[str, ...], verdict: Verdict
) -> None:
    """An unknown flag neither tells two owners apart nor rules out deletions."""
    judge = Judge()
    judge_shared(judge, [publisher("east", *east), publisher("west", *OTHER_NAMES, *west)])
    assert judge.conclude()[0] is verdict
