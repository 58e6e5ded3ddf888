"""Manifests in the forms of well-known charts: the linter finds what is wrong with them, and nothing else."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha.lint.linter import Result, lint
from pytest_k8sha.lint.sources import files

CHARTS = Path(__file__).parents[1] / "data" / "lint" / "charts"

FINDINGS = {
    "argo-cd": {
        "argocd-application-controller": "AVL-WRK-004",
        "argocd-server": "AVL-PDB-001 AVL-SPR-001 AVL-WRK-002 AVL-WRK-003",
    },
    "cert-manager": {
        "cert-manager": "AVL-WRK-004",
        "cert-manager-cainjector": "AVL-WRK-004",
        "cert-manager-webhook": "AVL-WRK-001 AVL-WRK-003 AVL-WRK-004",
    },
    # By its name the port serves users; that it is for metrics alone cannot be seen.
    "external-dns": {"names-external-dns": "AVL-PRB-002 AVL-WRK-003 AVL-WRK-004"},
    "fluent-bit": {"logs-fluent-bit": "AVL-WRK-003 AVL-WRK-004"},
    "ingress-nginx": {"edge-ingress-nginx-controller": "AVL-WRK-001 AVL-WRK-004"},
    "istiod": {"istiod": "AVL-HPA-001 AVL-PDB-002 AVL-PRB-001 AVL-WRK-001 AVL-WRK-003 AVL-WRK-004"},
    "kafka": {"events-ui": "AVL-WRK-002"},
    "keda-worker": {"mailer": "AVL-PDB-001 AVL-SPR-001 AVL-WRK-002"},
    "metrics-server": {
        "metrics-server": "AVL-PDB-001 AVL-SPR-001 AVL-WRK-002 AVL-WRK-003 AVL-WRK-004"
    },
    "prometheus-stack": {
        "mon-node-exporter": "AVL-WRK-004",
        "mon-operator": "AVL-PRB-002 AVL-WRK-001 AVL-WRK-003 AVL-WRK-004",
        "mon-prometheus": "AVL-PRM-003",
        "mon-general": "LNT-072",  # this Prometheus has no ruleSelector
    },
    "redis": {"cache-redis-master": "AVL-WRK-001", "cache-redis-replicas": "AVL-SPR-001"},
    "wordpress": {"blog-mariadb": "AVL-WRK-001", "blog-wordpress": "AVL-WRK-001 AVL-WRK-003"},
    "alertmanager": {"alertmanager": "AVL-PDB-001 AVL-PRB-002 AVL-SPR-001 AVL-WRK-003 AVL-WRK-004"},
    "argo-rollouts": {"argo-rollouts": "AVL-PDB-001 AVL-SPR-001 AVL-WRK-002 AVL-WRK-004"},
    "aws-load-balancer-controller": {
        "aws-load-balancer-controller": "AVL-PDB-001 AVL-SPR-001 AVL-WRK-002 AVL-WRK-003 AVL-WRK-004"
    },
    "aws-vpc-cni": {"aws-node": "AVL-WRK-004"},
    "chaos-mesh": {"chaos-daemon": "AVL-PRB-001 AVL-WRK-004"},
    "cloudnative-pg-barman": {"barman-cloud": "AVL-WRK-001 AVL-WRK-003 AVL-WRK-004 AVL-WRK-006"},
    "cockroachdb": {"cockroachdb": "AVL-SPR-001 AVL-WRK-003 AVL-WRK-004"},
    "coredns": {"coredns": "AVL-WRK-001 AVL-WRK-006"},
    "elasticsearch": {"elasticsearch": "AVL-PRB-001"},
    "gatekeeper": {"gatekeeper": "AVL-SPR-001"},
    "keda": {},
    "kong": {"kong": "AVL-WRK-001 AVL-WRK-004"},
    "kube-state-metrics": {"kube-state-metrics": "AVL-WRK-004"},
    "kyverno": {"kyverno": "AVL-WRK-001 AVL-WRK-003"},
    "nats": {"nats": "AVL-SPR-001 AVL-WRK-004"},
    "online-boutique": {
        "email": "AVL-PRB-001 AVL-PRB-002 AVL-WRK-001 AVL-WRK-003",
        "redis-cart": "AVL-PRB-001 AVL-WRK-001",
    },
    "podinfo": {"podinfo": "AVL-SPR-001 AVL-WRK-003 AVL-WRK-004"},
    "promtail": {"promtail": "AVL-WRK-004"},
    "traefik": {"traefik": "AVL-WRK-001 AVL-WRK-004"},
    "vault": {"vault": "AVL-PRB-001 AVL-WRK-004"},
    "velero": {"velero": "AVL-SEL-003 AVL-WRK-004", "node-agent": "AVL-SEL-003 AVL-WRK-004"},
}
"""By chart and name of the object: the checks that fail."""


def linted(chart: str) -> Result:
    return lint(files.read([CHARTS / f"{chart}.yaml"]))


def test_every_chart_has_its_findings() -> None:
    """No file is left out."""
    assert {path.stem for path in CHARTS.iterdir()} == {*FINDINGS}


@pytest.mark.parametrize("chart", FINDINGS)
def test_a_chart_has_these_findings_alone(chart: str) -> None:
    """A further finding is a false alarm until a maintainer has judged it."""
    checks: dict[str, set[str]] = {}
    result = linted(chart)
    # The preStop script of Redis does not show how long it waits, but a database needs no delay.
    assert not any(check == "AVL-WRK-003" for check, *_ in result.unknown)
    for finding in result.findings:
        name = finding.message.split()[1].partition("/")[2].rstrip(":")
        checks.setdefault(name, set()).add(finding.rule.id)
    assert {name: " ".join(sorted(ids)) for name, ids in checks.items()} == FINDINGS[chart]


def test_what_an_operator_makes_is_unknown() -> None:
    """Selectors and Ingresses may mean pods and Services of a custom resource, or of another chart's namespace."""
    unknown = {subject for _, subject, _ in linted("prometheus-stack").unknown}
    assert unknown == {
        "Service kube-system/mon-coredns",
        "Service monitoring/mon-prometheus",
        "PodDisruptionBudget monitoring/mon-alertmanager",
        "Ingress monitoring/mon-alertmanager",
    }
