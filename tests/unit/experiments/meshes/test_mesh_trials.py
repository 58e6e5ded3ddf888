"""The decisions of the mesh trials, on recorded and scripted replies."""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Iterable
from itertools import chain, repeat
from threading import Event
from types import SimpleNamespace
from typing import Any

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from pytest_k8sha.checks.availability.networking.mesh_traffic import (
    judge_outage,
    judge_share,
    kept_busy,
    share_interval,
)
from pytest_k8sha.checks.failover.mesh_failover import judge_move
from pytest_k8sha.checks.tenancy.network_isolation.mesh_access import (
    Forbidden,
    check_mtls,
    judge_policy,
)
from pytest_k8sha.clusters.capabilities import Capabilities, check_words, lacks_system
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.catalogue.system_checks import FAMILIES, alternatives, api_groups
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.meshes.callers import Reply, parse
from pytest_k8sha.experiments.meshes.testbed import settle
from pytest_k8sha.experiments.meshes.tokens import TokenIssuer
from pytest_k8sha.experiments.probes.interval import Interval
from tests import detection

A, B = Reply(200, "server-a"), Reply(200, "server-b")
DENIED, BROKEN = Reply(403, "access denied"), Reply(503, "no healthy upstream")
RESET, TIMEOUT = Reply(0, "Connection reset by peer", 56), Reply(0, "Operation timed out", 28)


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clock, "pause", lambda _: None)


def script(*replies: Reply) -> Callable[..., list[Reply]]:
    """The last reply repeats."""
    remaining = chain(replies, repeat(replies[-1]))
    return lambda *_: [next(remaining)]


def test_the_output_of_curl_gives_one_reply_for_each_request() -> None:
    output = (
        "server-a<k8sha 200 0  k8sha>no\nway\n<k8sha 403 0  k8sha><k8sha 000 56 Recv failure k8sha>"
    )
    assert parse(output) == [A, Reply(403, "no way"), Reply(0, "Recv failure", 56)]


def test_a_result_that_does_not_last_is_not_accepted() -> None:
    results = iter([True, True, False, True, True, True, False])
    assert settle(lambda: next(results), bool, 60)
    assert [*results] == [False]


@pytest.mark.parametrize(
    ("allowed", "before", "after", "may_close", "verdict"),
    [
        (A, A, DENIED, False, Verdict.PASSED),
        (A, A, RESET, True, Verdict.PASSED),
        (A, A, A, True, Verdict.FAILED),
        (A, A, RESET, False, Verdict.INCONCLUSIVE),
        (A, A, TIMEOUT, True, Verdict.INCONCLUSIVE),
        (A, A, BROKEN, True, Verdict.INCONCLUSIVE),
        (A, DENIED, DENIED, True, Verdict.INCONCLUSIVE),
        (DENIED, A, DENIED, True, Verdict.INCONCLUSIVE),
    ],
)
def test_only_a_refusal_by_the_policy_passes(
    allowed: Reply, before: Reply, after: Reply, may_close: bool, verdict: Verdict
) -> None:
    applied: list[object] = []
    testbed: Any = SimpleNamespace(
        mesh=SimpleNamespace(name="Mesh"), limit=0, configure=applied.append
    )
    forbidden = Forbidden("path", "a request", lambda: [after if applied else before], may_close)
    judge_policy(testbed, judge := Judge(), [], lambda: [allowed if applied else A], [forbidden])
    assert judge.conclude()[0] is verdict


def test_the_interval_of_a_share_is_wilsons() -> None:
    interval = share_interval(1400, 2000)
    assert (round(interval.lo, 1), round(interval.hi, 1)) == (66.5, 73.3)
    assert share_interval(20, 20).hi == pytest.approx(100)


@pytest.mark.parametrize(
    ("replies", "verdict"),
    [
        ([A] * 1380 + [B] * 620, Verdict.PASSED),
        ([A] * 1300 + [B] * 700, Verdict.FAILED),
        ([A] * 2000, Verdict.FAILED),
        ([A] * 1400 + [BROKEN] * 600, Verdict.INCONCLUSIVE),
        ([A] * 7 + [B] * 3 + [TIMEOUT], Verdict.INCONCLUSIVE),
    ],
)
def test_a_share_is_compared_with_its_weight(replies: list[Reply], verdict: Verdict) -> None:
    judge_share(judge := Judge(), "Mesh", replies, "server-a")
    assert judge.conclude()[0] is verdict


def test_one_failed_request_without_the_control_plane_fails() -> None:
    judge_outage(judge := Judge(), "Mesh", "a caller", [A, BROKEN, A], 60)
    assert detection.failures(judge) == [("Mesh: a caller", "needs-control-plane")]
    assert all(value in judge.findings[0].seen for value in ("1 of 3", "60 s", f"1 {BROKEN}"))


@pytest.mark.parametrize(
    ("reply", "verdict"), [(A, Verdict.PASSED), (BROKEN, Verdict.NOT_EVALUATED)]
)
def test_a_failure_that_no_setting_prevents_is_named_as_skipped(
    reply: Reply, verdict: Verdict
) -> None:
    judge_outage(judge := Judge(), "Mesh", "a caller", [reply], 60, by_design=True)
    assert judge.conclude()[0] is verdict


def test_a_caller_keeps_sending_while_the_control_plane_stops() -> None:
    sent = Event()
    caller: Any = SimpleNamespace(send=sent.set)
    with kept_busy(caller):
        assert sent.wait(30)


@pytest.mark.parametrize(
    ("replies", "limit", "verdict"),
    [((BROKEN, A, B), 60, Verdict.PASSED), ((BROKEN,), 0, Verdict.FAILED)],
)
def test_traffic_must_move_to_the_other_server(
    replies: Iterable[Reply], limit: float, verdict: Verdict
) -> None:
    caller: Any = SimpleNamespace(send=script(*replies))
    judge_move(judge := Judge(), "Mesh", caller, "server-b", Interval.exactly(clock.now()), limit)
    assert judge.conclude()[0] is verdict


def test_the_key_set_verifies_the_token() -> None:
    def decode(text: str) -> bytes:
        return base64.urlsafe_b64decode(text + "==")

    issuer = TokenIssuer()
    (key,), (text, _, signature) = (
        json.loads(issuer.jwks)["keys"],
        issuer.token(-60).rpartition("."),
    )
    public = rsa.RSAPublicNumbers(
        *(int.from_bytes(decode(key[part])) for part in "en")
    ).public_key()
    public.verify(decode(signature), text.encode(), padding.PKCS1v15(), hashes.SHA256())
    assert json.loads(decode(text.split(".")[1]))["exp"] < clock.epoch()


def test_the_trials_need_any_mesh() -> None:
    spec, need = spec_of(check_mtls), ["any:service_meshes"]
    assert spec
    with_mesh, without = (
        Capabilities(known={"api:security.istio.io": "served"}),
        Capabilities(known={"api:apps": ""}),
    )
    assert (with_mesh.missing(need), lacks_system(with_mesh, api_groups(spec))) == ([], False)
    assert (len(without.missing(need)), lacks_system(without, api_groups(spec))) == (1, True)
    assert Capabilities(unread={"api:security.istio.io": "503"}).undecided(need) == need


@pytest.mark.parametrize("family", FAMILIES)
def test_each_family_has_a_system(family: str) -> None:
    assert alternatives(family)


def test_a_misspelt_family_is_refused() -> None:
    with pytest.raises(UsageError, match="any:service_mesh"):
        check_words(["any:service_mesh"])
