"""Admission is asked as each persona of a tenant that may write, in each namespace, and about each label by itself."""

from __future__ import annotations

from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.tenancy import pod_variants
from pytest_k8sha.rules.tenancy.tenant import Tenant
from pytest_k8sha.suites.tenancy.admission import admission_policies, exemptions, podsecurity
from pytest_k8sha.suites.tenancy.fair_share import limits, quota, quota_priorities
from pytest_k8sha.suites.tenancy.takeover import ingresses, services, storage
from tests.unit.uncached import uncached

EXPECTS = {"labels": {"cost-center": "4711"}, "domains": ["acme.example.com"]}


class Person:
    """A persona with these verbs on everything, to whom ``answer`` says by which words a request is refused."""

    def __init__(
        self, name: str, verbs: str = "create patch", answer: Any = lambda _body: ""
    ) -> None:
        self.name, self.user, self.verbs, self.home = name, name, verbs.split(), ""
        self.answer, self.sent = answer, []  # type: ignore[var-annotated]
        self.client, self.discovery = self, SimpleNamespace(preferred=[])
        self.has_own_login, self.cluster = True, uncached(SimpleNamespace(client=self))

    def __str__(self) -> str:
        return self.name

    def review(self, verb: str, **_: Any) -> dict[str, str]:
        return {"verb": verb}

    def request(self, method: str, path: str, *, body: Any, **_: Any) -> dict[str, Any]:
        if path.endswith("/subjectaccessreviews"):
            return {"status": {"allowed": body["verb"] in self.verbs}}

        self.sent.append(path)
        words = (
            self.answer(body)
            if {"POST": "create", "PATCH": "patch"}[method] in self.verbs
            else "no right to"
        )
        if words:
            raise ApiError(403, method=method, path=path, reason="Forbidden", message=words)
        return {}


class Objects:
    """Objects of one kind, which are made and deleted without a word."""

    kind = SimpleNamespace(
        path=lambda namespace, name: f"/api/v1/namespaces/{namespace}/things/{name}"
    )

    def create(self, body: dict[str, Any], *_: Any) -> dict[str, Any]:
        return body

    def delete(self, *_: Any, **__: Any) -> None:
        pass

    def list(self, *_: Any) -> list[Any]:
        return []

    def get(self, name: str, *_: Any) -> dict[str, Any]:
        return {"metadata": {"name": name}}


def tenant(
    *people: Person, namespaces: tuple[str, ...] = ("acme",), admin: Person | None = None
) -> Any:
    cluster = SimpleNamespace(
        name="east",
        client=admin or Person("root"),
        capabilities=SimpleNamespace(version="v1.36.0"),
        guard=SimpleNamespace(owns=lambda _: True),
        resource=lambda *_: Objects(),
    )
    order = TenantSpec.model_validate({"expects": EXPECTS})
    made = Tenant(uncached(cluster), "acme", namespaces, {p.name: p for p in people}, spec=order)  # type: ignore[arg-type,misc]
    made.accounts = list  # type: ignore[method-assign]
    return made


def failed(judge: Judge) -> list[str]:
    return [finding.subject for finding in judge.findings if finding.verdict is Verdict.FAILED]


def by_pod_security(body: dict[str, Any]) -> str:
    if "privileged': True" not in str(body):
        return ""
    return 'pods "p" is forbidden: violates PodSecurity "baseline:latest": privileged (container "main" must not)'


def by_policy(body: dict[str, Any]) -> str:
    labels = [
        body["metadata"]["labels"],
        body["spec"].get("template", {"metadata": body["metadata"]})["metadata"]["labels"],
    ]
    if all("cost-center" in one for one in labels):
        return ""
    return "ValidatingAdmissionPolicy 'labels' with binding 'labels' denied request: cost-center is missing"


def test_pod_security_may_exempt_one_user() -> None:
    """The first who may create pods is refused; the runner, whom Pod Security exempts, gets a privileged pod in."""
    judge = Judge()
    one = tenant(Person("admin", answer=by_pod_security), Person("runner"), Person("viewer", "get"))
    podsecurity.judge_fields(
        judge, one.cluster, [one], pod_variants.BASELINE[:1], (pod_variants.CONTAINER,)
    )
    assert failed(judge) == ["acme: privileged in a container, by runner"]


@pytest.mark.parametrize(
    ("said", "verdict"),
    [
        (
            "ValidatingAdmissionPolicy 'classes' with binding 'b' denied request: not yours",
            Verdict.NOT_EVALUATED,
        ),
        ("exceeded quota: compute, requested: requests.cpu=1", Verdict.INCONCLUSIVE),
        ("error looking up service account acme/default", Verdict.INCONCLUSIVE),
    ],
)
def test_a_runtime_class_is_out_of_reach_only_by_a_denial(said: str, verdict: Verdict) -> None:
    """A right pod of the class that ends in an error, or finds its quota used up, may get in tomorrow."""

    def answer(body: dict[str, Any]) -> str:
        return f'pods "p" is forbidden: {said}' if "runtimeClassName" in body["spec"] else ""

    one = tenant(Person("admin", answer=answer))
    one.cluster.resource = lambda *_: SimpleNamespace(
        list=lambda: [{"metadata": {"name": "gvisor"}}]
    )
    podsecurity.judge_runtimes(judge := Judge(), one.cluster, [one])
    assert judge.conclude()[0] is verdict


def test_a_policy_may_exempt_one_user() -> None:
    """Labels are demanded of the administrator and of one author, and not of the other."""
    judge = Judge()
    root = Person("root", answer=by_policy)
    one = tenant(Person("admin", answer=by_policy), Person("runner"), admin=root)
    admission_policies.judge_create(judge, one.cluster, [one], "labels")
    assert len(failed(judge)) == 2
    assert all(subject.endswith("by runner") for subject in failed(judge))


@pytest.mark.parametrize(("age", "verdict"), [(0, Verdict.PASSED), (3600, Verdict.FAILED)])
def test_a_new_policy_is_given_time(
    age: float, verdict: Verdict, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One that was bound a moment ago refuses a little later; one that lets things in and is old has had its time."""
    made = (clock.wall() - timedelta(seconds=age)).isoformat()
    bound = [{"metadata": {"name": "labels", "creationTimestamp": made}, "spec": {}}]
    monkeypatch.setattr(admission_policies, "_bindings", lambda _: bound)
    root = Person("root", answer=lambda body: by_policy(body) if len(root.sent) > 2 else "")
    judge, one = Judge(), tenant(admin=root)
    bare = pod_variants.pod(one)
    del bare["metadata"]["labels"]["cost-center"]
    admission_policies.refused(
        judge, one.cluster, "a bare pod", admission_policies.create(bare), "cost-center"
    )
    assert [finding.verdict for finding in judge.findings] == [verdict]


def test_each_namespace_is_asked() -> None:
    """A second namespace may be out of the sight of what judges the first."""
    admin = Person("admin", answer=by_pod_security)
    one = tenant(admin, namespaces=("acme", "acme-2"))
    podsecurity.judge_fields(
        Judge(), one.cluster, [one], pod_variants.BASELINE[:1], (pod_variants.CONTAINER,)
    )
    assert {path.split("/")[4] for path in admin.sent} == {"acme", "acme-2"}


@pytest.mark.parametrize(
    "judging",
    [
        limits.judge_defaults,
        limits.judge_containers,
        limits.judge_claims,
        quota.judge_compute,
        quota.judge_objects,
        quota_priorities.judge_priorities,
        storage.judge_named_volumes,
    ],
)
def test_what_bounds_one_namespace_bounds_no_other(judging: Any) -> None:
    """A second namespace without quota and limits has whatever it wants of the nodes."""
    admin, asked = Person("admin"), set()
    one = tenant(admin, namespaces=("acme", "acme-2"), admin=admin)
    one.cluster.resource = lambda *_: SimpleNamespace(
        list=lambda space="": asked.add(space) or [],
        create=lambda body, **_: asked.add(body["metadata"]["namespace"]) or body,
    )
    judging(Judge(), one.cluster, [one])
    assert {"acme", "acme-2"} <= asked | {path.split("/")[4] for path in admin.sent}


def test_a_class_that_needs_a_quota_of_its_own_is_refused_without_one() -> None:
    """GKE lets pods of the system's classes only into namespaces with a quota for these. The API server says so by a
    status of 500."""
    words = "insufficient quota to match these scopes: [{PriorityClass In [system-node-critical]}]"

    def create(body: dict[str, Any], **_: Any) -> None:
        raise ApiError(500, method="POST", path="/api/v1/namespaces/acme/pods", message=words)

    admin = Person("admin")
    one = tenant(admin, admin=admin)
    classes = [{"metadata": {"name": "system-node-critical"}, "value": 2000001000}]
    one.cluster.resource = lambda _, kind: SimpleNamespace(
        list=lambda *_: classes if kind == "PriorityClass" else [], create=create
    )
    quota_priorities.judge_priorities(judge := Judge(), one.cluster, [one])
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings


@pytest.mark.parametrize(
    ("space", "source", "target"),
    [
        ("globex", "acme", "PersistentVolumeClaim"),
        ("globex", "acme", "VolumeSnapshot"),
        ("globex-2", "acme-2", "VolumeSnapshot"),
    ],
)
def test_whatever_claims_may_take_their_data_from_is_granted(
    space: str, source: str, target: str
) -> None:
    """A snapshot holds the data as the claim does, and a grant may stand in any namespace of the neighbour."""
    one, other = tenant(namespaces=("acme", "acme-2")), tenant(namespaces=("globex", "globex-2"))
    entry = {
        "from": [{"kind": "PersistentVolumeClaim", "namespace": source}],
        "to": [{"kind": target}],
    }
    grant = {"metadata": {"name": "snapshots"}, "spec": entry}
    kind = SimpleNamespace(api_version="gateway.networking.k8s.io/v1beta1", kind="ReferenceGrant")
    one.cluster.client = SimpleNamespace(discovery=SimpleNamespace(by_plural=lambda *_: kind))
    one.cluster.resource = lambda *_: SimpleNamespace(
        list=lambda where: [grant] if where == space else []
    )
    assert storage._reference_grants(one.cluster, one, other) == ["snapshots"]


@pytest.mark.parametrize("verbs", ["create patch", "patch", "get"])
def test_a_persona_that_may_only_change_services_is_judged(verbs: str) -> None:
    """That no persona may make any is no proof where one may change one; where nothing can be rehearsed it stays
    open."""
    writes = "patch" in verbs
    for judging in (services.judge_external_names, ingresses.judge_hosts):
        judge, one, other = Judge(), tenant(Person("dev", verbs)), tenant(Person("dev", verbs))
        judging(judge, one.cluster, [one, other])
        assert any("changed" in subject for subject in failed(judge)) is writes, judge.findings
        assert judge.conclude()[0] is (Verdict.FAILED if writes else Verdict.PASSED)
    judge = Judge()
    services.judge_openings(judge, one.cluster, [one])
    wanted = {"create patch": Verdict.FAILED, "patch": Verdict.INCONCLUSIVE, "get": Verdict.PASSED}
    assert judge.conclude()[0] is wanted[verbs]


def test_one_label_alone_may_let_out(monkeypatch: pytest.MonkeyPatch) -> None:
    """Two policies are each escaped by a label; with both labels a third one refuses the object, and hides it."""

    def answer(body: dict[str, Any]) -> str:
        labels = body["metadata"]["labels"]
        if "skip" in labels and "debug" not in labels:
            return ""
        return "ValidatingAdmissionPolicy 'labels' with binding 'labels' denied request: no"

    found = exemptions.SelectorExemptions(
        [{"skip": "yes"}, {"debug": "yes"}], [], ["policy labels"]
    )
    monkeypatch.setattr(exemptions, "find_exemptions", lambda *_: found)
    judge, one = Judge(), tenant(admin=Person("root", answer=answer))
    exemptions._judge_objects(judge, one.cluster, one, found)
    assert failed(judge)
    assert all(subject.endswith("(skip=yes)") for subject in failed(judge))


def test_the_trials_of_labels_are_bounded() -> None:
    """Whatever is not tried is told."""
    judge = Judge()
    changes: list[exemptions.Labels] = [{f"label-{n}": "yes"} for n in range(20)]
    assert len(exemptions._changes_to_try(judge, tenant(), changes)) == exemptions.MAX_LABEL_CHANGES
    assert {finding.verdict for finding in judge.findings} == {Verdict.NOT_EVALUATED}
    assert len(judge.findings) == 21 - exemptions.MAX_LABEL_CHANGES


def test_a_selector_may_have_several_ways_out() -> None:
    """Without the first label another policy refuses the object; the second exit is the one that lets it out. What a
    policy and its binding say of namespaces holds both."""
    selector = {
        "matchExpressions": [
            {"key": "team", "operator": "Exists"},
            {"key": "skip", "operator": "DoesNotExist"},
        ]
    }
    objects = {
        "ValidatingAdmissionPolicy": [
            {
                "metadata": {"name": "p"},
                "spec": {"matchConstraints": {"namespaceSelector": selector}},
            }
        ],
        "ValidatingAdmissionPolicyBinding": [
            {
                "metadata": {"name": "b"},
                "spec": {
                    "policyName": "p",
                    "matchResources": {
                        "objectSelector": selector,
                        "namespaceSelector": {"matchLabels": {"tenant": "yes"}},
                    },
                },
            }
        ],
    }
    space = {"metadata": {"labels": {"team": "x", "tenant": "yes"}}}
    one = tenant()
    one.cluster.resource = lambda _, kind: SimpleNamespace(
        list=lambda: objects.get(kind, []), get=lambda _: space
    )
    one.cluster.kinds = []
    found = exemptions.find_exemptions(one.cluster, one)
    assert found.objects == [{"skip": "yes"}, {"team": None}]
    assert found.namespaces == [{"skip": "yes"}, {"tenant": None}, {"team": None}]
