"""The procedures of the checks that send packets, with scripted results."""

from contextlib import ExitStack
from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.tenancy.network_isolation import (
    new_pods,
    pod_startup_window,
    probed_connections,
)
from pytest_k8sha.checks.tenancy.network_isolation.new_pods import Attempt
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome, ProbeResult
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.models.tenants.tenant import Tenant


@pytest.mark.parametrize(
    ("lifted", "enforced", "verdict"),
    [
        (True, False, Verdict.PASSED),
        (True, True, Verdict.FAILED),
        (True, None, Verdict.INCONCLUSIVE),
        (False, False, Verdict.INCONCLUSIVE),
    ],
)
def test_a_new_pod_is_probed_without_and_then_with_policies(monkeypatch, lifted, enforced, verdict):
    steps = []

    def probe_egress(_cluster, _probes, _pairs, labels, _delays, *, repeats):
        steps.append(f"probe {repeats}")
        through = lifted if labels else enforced
        return [Attempt("new pod", ("n1", "bank/probe", "TCP"), through, "", namespace="bank")]

    for name in ("allow_all", "_await_lifted", "remove_allow_all", "settle"):
        monkeypatch.setattr(pod_startup_window, name, lambda *_, n=name, **__: steps.append(n))
    monkeypatch.setattr(pod_startup_window, "probe_egress_at_start", probe_egress)
    monkeypatch.setattr(pod_startup_window, "probe_ingress_at_start", lambda *_: [])
    survey = SimpleNamespace(
        probes=SimpleNamespace(cluster=None, mark="m", prober=lambda: None),
        owner={"shop": "shop"},
        tenants=[],
        table=SimpleNamespace(promises={}),
        lifted=SimpleNamespace(table=SimpleNamespace(seen={})),
    )
    judge = Judge()

    pod_startup_window._judge_startup(judge, survey, egress=[("shop", "bank")], ingress=[])

    assert steps == [
        "allow_all",
        "_await_lifted",
        "probe 1",
        "remove_allow_all",
        "settle",
        "probe 2",
    ]
    assert judge.conclude()[0] is verdict


def test_the_positive_control_of_one_tenant_does_not_count_for_another():
    tries = {"tcp-0": (Pod("probe", Namespace("outside"), "192.0.2.1"), "TCP", "nonce")}

    def connection_of(client):
        (attempt,) = new_pods._attempts(client, "n1", tries, {}, {}, {})
        return attempt.connection

    assert connection_of("shop/first-a") == connection_of("shop/first-b")
    assert connection_of("shop/first-a") != connection_of("bank/first-a")


@dataclass(eq=False)
class ScriptedProbe:
    tenant: Tenant
    outcome: ConnectionOutcome

    def connect(self, _ip, port):
        if port == probed_connections.DISCARD:
            return ProbeResult(ConnectionOutcome.REFUSED)
        return ProbeResult(self.outcome)


@pytest.mark.parametrize(
    ("foreign", "own", "verdict"),
    [
        (ConnectionOutcome.BLOCKED, ConnectionOutcome.OPEN, Verdict.PASSED),
        (ConnectionOutcome.BLOCKED, ConnectionOutcome.BLOCKED, Verdict.NOT_EVALUATED),
        (ConnectionOutcome.BLOCKED, ConnectionOutcome.UNSEEN, Verdict.INCONCLUSIVE),
        (ConnectionOutcome.UNSEEN, ConnectionOutcome.OPEN, Verdict.INCONCLUSIVE),
    ],
)
def test_a_blocked_connection_passes_only_with_an_open_control(foreign, own, verdict):
    shop = ScriptedProbe(Tenant(None, "shop", ("shop",), {}), foreign)
    bank = ScriptedProbe(Tenant(None, "bank", ("bank",), {}), own)
    sources = {
        shop: Pod("probe", Namespace("shop"), "192.0.2.1"),
        bank: Pod("probe", Namespace("bank"), "192.0.2.2"),
    }
    database = Pod("db", Namespace("bank"), "192.0.2.3")
    target = probed_connections.Target("bank/db", database, 5432, bank)
    judge = Judge()

    with ExitStack() as stack:
        (connection,) = probed_connections._dial_all(stack, sources, [target])
    probed_connections._judge_connection(judge, None, connection)

    assert [(f.subject, f.verdict) for f in judge.findings] == [("shop → bank/db", verdict)]
