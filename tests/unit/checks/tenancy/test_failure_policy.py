"""TEN-POL-005 on policies that match none of the objects that it can send."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.tenancy.admission import failure_policy
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants.tenant import Tenant

CONFIG_MAPS = {"apiGroups": [""], "resources": ["configmaps"], "operations": ["CREATE", "UPDATE"]}


@pytest.mark.parametrize(
    ("restriction", "verdict"),
    [
        ({"resourceNames": ["settings"]}, Verdict.INCONCLUSIVE),
        ({"scope": "Cluster"}, Verdict.NOT_EVALUATED),
        ({"resources": ["limitranges"]}, Verdict.NOT_EVALUATED),
    ],
)
def test_a_policy_is_skipped_only_if_it_guards_no_usual_object(monkeypatch, restriction, verdict):
    """A skipped policy lets the check pass on the evidence of the others."""
    cluster = SimpleNamespace(
        state=SimpleNamespace(provider="local"), snapshot=SimpleNamespace(current=lambda *_: [])
    )
    tenant = Tenant(cluster, "acme", ("acme",), {})
    policy = failure_policy.FailingCopy("policy p", "Ignore", [CONFIG_MAPS | restriction])
    monkeypatch.setattr(failure_policy, "require_created_tenants", lambda _: None)
    monkeypatch.setattr(failure_policy, "failing_copies", lambda *_: [policy])
    judge = Judge()

    failure_policy.judge_failures(judge, cluster, [tenant])

    assert [finding.verdict for finding in judge.findings] == [verdict]
