"""Applies the linter's rules for network and admission policies to a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.lint.live import split_peers
from pytest_k8sha.lint.live.objects import LiveObjects, as_finding, cause_code
from pytest_k8sha.lint.tenants import peers
from pytest_k8sha.models.workloads.namespaces import is_managed

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.verdicts.judge import Judge

_NETWORK_POLICIES = [("networking.k8s.io", "NetworkPolicy")]
_ADMISSION_GAPS = ("containers-not-checked", "open-prefix")


@check(
    "TEN-CFG-001",
    "No network or admission policy allows more than it seems to",
    severity="high",
    impact="observe",
    why="One dash too many in a NetworkPolicy admits every pod of another namespace. All intended connections still "
    "work, so nobody notices.",
    remedy="Correct the field that the finding names.",
    controls=controls.NETWORK_SEGMENTATION,
    causes=[
        Cause(
            "admission-policy-incomplete",
            "exposed",
            "{object} {does|do} not check every container or registry",
        ),
        Cause("network-policy-too-wide", code=split_peers.CODE),
        Cause(
            "egress-rules-ignored",
            "exposed",
            "{object} {has|have} egress rules that restrict nothing",
            code="rules-ignored",
        ),
    ],
    on_copy="configuration",
    needs_cluster="the running pods show which peers were meant; LNT-081 and LNT-087 read manifests",
)
def check_policies(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """It is a problem if an ingress rule has a `namespaceSelector` and a `podSelector` as two peers
    (LNT-081), the `podSelector` matches only pods of those namespaces, and other pods run there too.

    These are suggestions: egress rules that `policyTypes` does not list, and a Gatekeeper policy
    that skips init or ephemeral containers, or has a registry prefix without a slash (LNT-087).
    Objects that a controller owns are left out.
    """

    def is_judged(namespace: str) -> bool:
        return namespace in namespaces if namespaces else not is_managed(namespace)

    live = LiveObjects(cluster, judge, is_judged)
    findings: list[Finding] = []
    for policy in live.selected(_NETWORK_POLICIES):
        findings += split_peers.split_peers(cluster.snapshot, policy)

        # TEN-NET-015 reports the effect of ingress rules that are ignored.
        for mistake in peers.network_policy(policy, live.scope):
            if mistake.code == "rules-ignored:egress":
                findings.append(as_finding(mistake, suggestion=True))

    for mistake in live.object_mistakes("LNT-087", only_custom=True):
        if cause_code(mistake) in _ADMISSION_GAPS:
            findings.append(as_finding(mistake, suggestion=True))

    live.report(findings)
