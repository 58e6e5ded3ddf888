"""Only the probe pod's own report can show that the kubelet's read-only port is closed."""

import pytest

from pytest_k8sha import Judge, Verdict
from pytest_k8sha.checks.tenancy.pod_isolation import kubelet
from pytest_k8sha.core.errors import RequestError


@pytest.mark.parametrize(
    ("result", "verdict"),
    [
        (("ok", ""), Verdict.FAILED),
        (("", "connect: connection refused"), Verdict.PASSED),
        (RequestError("API server: connection refused"), Verdict.INCONCLUSIVE),
    ],
)
def test_an_error_on_the_way_to_the_probe_pod_is_no_refusal(result, verdict):
    judge = Judge()
    kubelet._judge_port(judge, "a pod asks the kubelet", result)
    assert judge.conclude()[0] is verdict
