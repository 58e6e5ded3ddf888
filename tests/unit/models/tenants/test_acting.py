"""The login that impersonates a persona may itself be refused: that is no denial of the persona's."""

from __future__ import annotations

from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy import forbidden_requests
from pytest_k8sha.checks.tenancy.forbidden_requests import Attempt
from pytest_k8sha.checks.tenancy.rbac import access_matrix, escalation
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.verdicts.denial import expect_denied
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants import credentials, impersonation
from pytest_k8sha.models.tenants.tenant import Persona, Tenant
from tests.unit.uncached import uncached

SECRET = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db", "namespace": "globex"}}
READ = Attempt("read a secret", "GET", "/api/v1/namespaces/globex/secrets/db")


def refused(method: str, path: str, **_: Any) -> Any:
    """What the API server says to a runner without the right to act as others."""
    words = 'users "alice" is forbidden: User "runner" cannot impersonate resource "users" in API group ""'
    raise ApiError(403, method=method, path=path, reason="Forbidden", message=words)


class Runner:
    """A cluster whose administrator plays users, and is answered by ``answer`` then; tokens are refused to him."""

    ref = ObjectRef.for_name("x", "Cluster")

    def __init__(self, answer: Any = refused) -> None:
        self.client = self
        self.played = SimpleNamespace(request=answer, impersonates=True, discovery=self)

    def impersonate(self, *_: Any) -> Any:
        return self.played

    user = impersonate

    def service_account(self, *_: Any) -> Any:
        words = 'serviceaccounts "ci" is forbidden: User "runner" cannot create resource "serviceaccounts/token"'
        raise ApiError(403, method="POST", path="/token", reason="Forbidden", message=words)

    def find(self, *_: Any) -> Any:
        return SimpleNamespace(path=lambda *words: "/".join(words))

    @property
    def snapshot(self) -> Any:
        return uncached(SimpleNamespace(resource=self.resource)).snapshot

    def resource(self, *_: Any) -> Any:
        return SimpleNamespace(list=lambda *_, **__: [])

    def request(self, *_: Any, **__: Any) -> Any:
        return {"status": {"allowed": False}}


def people(cluster: Any) -> list[Persona]:
    return [
        Persona(cluster, "admin", user="alice"),
        Persona(
            cluster,
            "mapped",
            user="alice",
            connect=partial(impersonation.by_impersonation, cluster),
        ),
        Persona(cluster, "workload", account="ci", namespace="acme"),
    ]


@pytest.mark.parametrize("number", range(3))
def test_a_refusal_of_the_runner_proves_nothing(number: int) -> None:
    """He may neither impersonate nor mint tokens: nothing was asked as the persona, and nothing is proved."""
    persona = people(Runner())[number]
    judge = Judge()
    forbidden_requests.forbid(judge, persona, READ)
    with expect_denied(judge, "a secret", by="RBAC"):
        persona.request("get", SECRET)
    assert [finding.verdict for finding in judge.findings] == [
        Verdict.INCONCLUSIVE,
        Verdict.INCONCLUSIVE,
    ]


@pytest.mark.parametrize(
    ("status", "words"),
    [
        (
            403,
            'selfsubjectreviews is forbidden: User "alice" cannot create resource "selfsubjectreviews"',
        ),
        (404, "the server could not find the requested resource"),
    ],
)
def test_a_persona_without_self_reviews_is_impersonated(status: int, words: str) -> None:
    """Hardened clusters allow no self review, and those before 1.28 do not know the question: both is said to the
    persona, when the administrator has been let through."""

    def answer(method: str, path: str, **_: Any) -> Any:
        if path == credentials.REVIEW:
            raise ApiError(status, method=method, path=path, message=words)
        raise ApiError(
            403, method=method, path=path, message='User "alice" cannot get resource "secrets"'
        )

    forbidden_requests.forbid(judge := Judge(), people(Runner(answer))[1], READ)
    assert [finding.verdict for finding in judge.findings] == [Verdict.PASSED], judge.findings


def test_impersonation_proves_nothing_of_authenticators_and_takes_no_headers() -> None:
    """Also where it was not ordered, and the administrator plays them for want of a certificate: the reviews would be
    compared with themselves, and a header that names a victim would be the administrator's."""
    cluster: Any = Runner(lambda *_, **__: {"status": {"userInfo": {"username": "alice"}}})
    tenant = Tenant(cluster, "acme", ("acme",), {"admin": people(cluster)[0]})
    access_matrix.judge_requests(judge := Judge(), [tenant])
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED
    tenant.accounts = list  # type: ignore[method-assign]
    escalation.judge_impersonation(judge := Judge(), [tenant])
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings


def test_a_review_tells_all_that_the_authenticator_said() -> None:
    """The authorisers of GKE and EKS go by what stands under ``extra``: a review without it knows nothing of the rights
    that the cloud gives, and finds none."""
    info = {
        "username": "alice@example.com",
        "groups": ["devs"],
        "uid": "7",
        "extra": {"iam.gke.io/assertion": ["x"]},
    }
    client = SimpleNamespace(
        request=lambda *_, **__: {"status": {"userInfo": info}}, impersonates=False
    )
    persona = Persona(Runner(), "developer", connect=lambda _: client)  # type: ignore[arg-type,return-value]
    spec = persona.review("get", resource="secrets")["spec"]
    assert [spec.get(key) for key in ("user", "groups", "uid", "extra")] == list(info.values())
    assert "extra" not in people(Runner())[0].review("get", resource="secrets")["spec"]
