"""Checks the access control of a service mesh.

Each request is first served without the policy, so that only the policy can explain its refusal.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.controls import ACCESS_CONTROL, TRAFFIC_INTEGRITY
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.meshes.callers import PATH, Reply
from pytest_k8sha.experiments.meshes.mesh import CALLERS
from pytest_k8sha.experiments.meshes.testbed import (
    OUTSIDER,
    REQUIRES,
    Testbed,
    run_trial,
    settle,
    time_limit,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge


@dataclass(frozen=True)
class Forbidden:
    """A request that the policy must refuse. With ``may_close``, a closed connection counts as a refusal."""

    code: str
    description: str
    send: Callable[[], list[Reply]]
    may_close: bool = False

    def is_refused(self, reply: Reply) -> bool:
        return reply.is_denied or (self.may_close and reply.is_closed)


@check(
    "TEN-MSH-001",
    "With strict mTLS, the service mesh refuses a plaintext caller",
    severity="critical",
    impact="exercise",
    why="A pod outside the mesh could call any service without an identity, and the traffic would not be encrypted.",
    remedy="Check that the proxies intercept all inbound ports, and that they receive the mesh's configuration.",
    controls=TRAFFIC_INTEGRITY,
    requires=REQUIRES,
    causes=[Cause("mesh-policy-not-enforced")],
)
def check_mtls(cluster: Cluster, judge: Judge, request: Any) -> None:
    """As the positive control, the pod without a proxy is served before strict mTLS is set, and a pod
    in the mesh is still served afterwards. A timeout or a 5xx response never counts as a refusal.

    All mesh experiments need `curl` in the probe image, which the default image has.
    """
    run_trial(cluster, judge, time_limit(request.config), mtls_trial)


def mtls_trial(testbed: Testbed, judge: Judge) -> None:
    """Requires mutual TLS, and checks that a pod without a proxy is refused."""
    policy = testbed.mesh.require_mtls(testbed.service)
    plaintext = Forbidden(
        "plaintext", "a plaintext request", testbed.caller(OUTSIDER).send, may_close=True
    )
    with testbed.running(["a"], [CALLERS[0], OUTSIDER]):
        judge_policy(testbed, judge, policy, testbed.caller().send, [plaintext])


@check(
    "TEN-MSH-002",
    "The service mesh lets only the allowed identity, method and path through",
    severity="critical",
    impact="exercise",
    why="Teams rely on their authorization policies, and one policy for the whole mesh can override them all.",
    remedy="Remove the policies that allow requests in the whole mesh, and check that the proxies intercept all ports.",
    controls=ACCESS_CONTROL,
    requires=REQUIRES,
    causes=[Cause("mesh-policy-not-enforced")],
)
def check_authorization(cluster: Cluster, judge: Judge, request: Any) -> None:
    """Another service account, method or path must get 401 or 403. As the positive control, all are
    served before the policy exists, and the allowed request is still served afterwards. A timeout
    or a 5xx response never counts as a refusal.
    """
    run_trial(cluster, judge, time_limit(request.config), authorization_trial)


def authorization_trial(testbed: Testbed, judge: Judge) -> None:
    """Allows one service account, method and path, and checks that a request that differs in any is refused."""
    policy = testbed.mesh.allow_only(testbed.service, CALLERS[0], "GET", PATH)
    send = testbed.caller().send
    forbidden = [
        Forbidden(
            "identity", "a request of another service account", testbed.caller(CALLERS[1]).send
        ),
        Forbidden("method", "a request with another method", partial(send, method="POST")),
        Forbidden("path", "a request for another path", partial(send, path="/forbidden")),
    ]
    with testbed.running(["a"], CALLERS):
        judge_policy(testbed, judge, policy, send, forbidden)


@check(
    "TEN-MSH-003",
    "The service mesh refuses a request without a valid token",
    severity="critical",
    impact="exercise",
    why="A service that leaves authentication to the mesh serves every request that the mesh lets through.",
    remedy="Remove the policies that allow requests in the whole mesh, and check that the proxies intercept all ports.",
    controls=ACCESS_CONTROL,
    requires=REQUIRES,
    causes=[Cause("mesh-policy-not-enforced")],
)
def check_tokens(cluster: Cluster, judge: Judge, request: Any) -> None:
    """A request without a token, with an expired token, or with a token of another key must get
    the status 401 or 403. As the positive control, a request is served before the policy
    exists, and a valid token is still served afterwards. The check skips Linkerd, which does
    not validate tokens.
    """
    run_trial(cluster, judge, time_limit(request.config), token_trial)


def token_trial(testbed: Testbed, judge: Judge) -> None:
    """Requires a JSON Web Token, and checks that a missing, expired or forged one is refused."""
    from pytest_k8sha.experiments.meshes.tokens import ISSUER, TokenIssuer

    issuer = TokenIssuer()
    send = testbed.caller().send
    policy = testbed.mesh.require_token(testbed.service, ISSUER, issuer.jwks)
    forbidden = [
        Forbidden("no-token", "a request without a token", send),
        Forbidden(
            "expired-token",
            "a request with an expired token",
            partial(send, token=issuer.token(-3600)),
        ),
        Forbidden(
            "other-key",
            "a token signed with another key",
            partial(send, token=TokenIssuer().token()),
        ),
    ]
    with testbed.running(["a"]):
        # A mesh that validates tokens everywhere refuses those of this issuer until the policy names it.
        judge_policy(
            testbed, judge, policy, partial(send, token=issuer.token()), forbidden, controls=[send]
        )


def judge_policy(
    testbed: Testbed,
    judge: Judge,
    policy: Sequence[Object],
    allowed: Callable[[], list[Reply]],
    forbidden: Sequence[Forbidden],
    *,
    controls: Sequence[Callable[[], list[Reply]]] = (),
) -> None:
    """Applies the policy, and checks that it refuses each forbidden request but not the allowed one.

    ``controls`` must be served before the policy is applied; by default, these are all the requests.
    """
    mesh = testbed.mesh.name
    judge = about(judge, ObjectRef.for_name(mesh))
    requests = [allowed, *(request.send for request in forbidden)]

    before = settle(partial(_send_each, controls or requests), _are_all_served, testbed.limit)
    unserved = [reply for reply in before if not reply.server]
    if unserved:
        judge.control(
            False,  # noqa: FBT003
            f"{mesh}: requests are served without a policy ({unserved[0]})",
            remedy="check the policies that apply to the whole mesh or cluster",
        )
        return

    def is_enforced(replies: list[Reply]) -> bool:
        control, *others = replies
        refusals = map(Forbidden.is_refused, forbidden, others, strict=True)
        return bool(control.server) and all(refusals)

    testbed.configure(policy)
    control, *replies = settle(partial(_send_each, requests), is_enforced, testbed.limit)
    # If the allowed request fails too, something other than the policy may refuse them all.
    is_proved = judge.control(
        bool(control.server), f"{mesh}: the allowed request is served ({control})"
    )

    for request, reply in zip(forbidden, replies, strict=True):
        subject = f"{mesh}: {request.description}"
        if reply.server:
            observation = f"it was still served {testbed.limit:g} s after the policy that forbids it was applied"
            judge.failed(subject, seen=observation, name=mesh, code=f"not-refused:{request.code}")
        elif request.is_refused(reply) and is_proved:
            judge.passed(subject, f"refused: {reply}")
        else:
            judge.inconclusive(
                subject, f"it failed, but not provably because of the policy: {reply}"
            )


def _send_each(requests: Sequence[Callable[[], list[Reply]]]) -> list[Reply]:
    return [send()[0] for send in requests]


def _are_all_served(replies: list[Reply]) -> bool:
    return all(reply.server for reply in replies)
