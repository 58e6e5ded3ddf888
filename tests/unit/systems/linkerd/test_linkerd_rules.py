"""The mistakes that the linter and the read-only checks find in Linkerd's objects."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems import linkerd
from pytest_k8sha.systems.linkerd import checks
from pytest_k8sha.systems.linkerd.policy_evaluation import CONTROLLER

GOOD = list(yaml.safe_load_all((linkerd.SYSTEM.fixtures / "good.yaml").read_text()))
ACCOUNT = "{kind: ServiceAccount, name: orders}"


def changed(kind: str, patch: str) -> list[Object]:
    """Returns the good set-up with a merge patch applied to the last object of a kind."""
    target = next(obj for obj in reversed(GOOD) if obj["kind"] == kind)
    return [merge(obj, yaml.safe_load(patch)) if obj is target else obj for obj in GOOD]


def extra(api_version: str, kind: str, spec: str, **metadata: Any) -> list[Object]:
    names = {"name": "extra", "namespace": "meshed", **metadata}
    return [
        *GOOD,
        {"apiVersion": api_version, "kind": kind, "metadata": names, "spec": yaml.safe_load(spec)},
    ]


def codes(objects: list[Object]) -> set[str]:
    result = lint(files.Texts([files.Text("mesh.yaml", yaml.safe_dump_all(objects))]))
    return {f"{f.rule.id} {f.code}" for f in result.findings if f.rule.id.startswith("LNT-04")}


def route(backend: str) -> str:
    return f"{{spec: {{rules: [{{backendRefs: [{{name: orders, {backend}}}]}}]}}}}"


def test_the_good_set_up_has_no_mistake() -> None:
    assert codes(GOOD) == set()


@pytest.mark.parametrize(
    ("kind", "patch", "code"),
    [
        ("Link", "spec: {gatewayPort: 4143}", "LNT-040 not-a-string:gatewayPort"),
        ("Link", "spec: {clusterCredentialsSecret: null}", "LNT-041 no-credentials"),
        ("Link", "spec: {selector: {matchLabels: null}}", "LNT-041 no-selector"),
        ("Link", "spec: {gatewayIdentity: null}", "LNT-041 missing:gatewayIdentity"),
        ("Link", "spec: {probeSpec: {period: '3'}}", "LNT-041 invalid-period"),
        (
            "Service",
            "metadata: {annotations: {mirror.linkerd.io/exported: 'true'}}",
            "LNT-041 export-as-annotation",
        ),
        ("Server", "spec: {accessPolicy: allow}", "LNT-040 invalid:accessPolicy"),
        ("Server", "spec: {proxyProtocol: http}", "LNT-040 invalid:proxyProtocol"),
        ("Server", "spec: {port: web}", "LNT-042 unknown-port"),
        ("Server", "spec: {port: 9090}", "LNT-042 undeclared-port"),
        (
            "AuthorizationPolicy",
            "spec: {targetRef: {group: null}}",
            "LNT-040 unsupported-reference",
        ),
        (
            "AuthorizationPolicy",
            "spec: {targetRef: {group: core, kind: Namespace}}",
            "LNT-040 other-namespace",
        ),
        (
            "AuthorizationPolicy",
            "spec: {requiredAuthenticationRefs: null}",
            "LNT-040 no-authentications",
        ),
        (
            "AuthorizationPolicy",
            f"spec: {{requiredAuthenticationRefs: [{ACCOUNT}, {ACCOUNT}]}}",
            "LNT-040 several-authentications",
        ),
        (
            "MeshTLSAuthentication",
            "spec: {identityRefs: [{kind: Pod, name: a}]}",
            "LNT-040 unsupported-reference",
        ),
        ("HTTPRoute", route("weight: 1"), "LNT-043 no-port"),
        ("HTTPRoute", route("port: 80"), "LNT-043 unknown-port"),
        ("HTTPRoute", route("port: 8080, weight: 0"), "LNT-043 zero-weights"),
        ("ServiceProfile", "metadata: {name: orders}", "LNT-043 not-a-full-name"),
        (
            "ServiceProfile",
            "metadata: {name: orders.meshed.svc.cluster.local}",
            "LNT-043 hides-route",
        ),
        (
            "ServiceProfile",
            "spec: {dstOverrides: [{authority: a.b.svc.c, weight: 0m}]}",
            "LNT-043 zero-weights",
        ),
        ("ServiceProfile", "spec: {retryBudget: {ttl: '10'}}", "LNT-040 invalid-duration"),
        (
            "Namespace",
            "metadata: {labels: {linkerd.io/inject: enabled}}",
            "LNT-044 label:linkerd.io/inject",
        ),
        (
            "Pod",
            "metadata: {annotations: {linkerd.io/inject: 'true'}}",
            "LNT-044 invalid-value:linkerd.io/inject",
        ),
    ],
)
def test_a_mistake_in_a_field(kind: str, patch: str, code: str) -> None:
    assert codes(changed(kind, patch)) == {code}


NETWORKS = "policy.linkerd.io/v1alpha1", "NetworkAuthentication"
SPLIT = (
    "split.smi-spec.io/v1alpha2",
    "TrafficSplit",
    "{service: orders, backends: [{service: orders, weight: 1}]}",
)
DEPLOYMENT = """
selector: {matchLabels: {a: b}}
template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}
"""


@pytest.mark.parametrize(
    ("objects", "code"),
    [
        (
            extra(*NETWORKS, "networks: [{cidr: 10.0.0.0/8, except: [10.0.0.0/8]}]"),
            "LNT-040 invalid-exception",
        ),
        (extra(*NETWORKS, "networks: [{cidr: 10.0.0/8}]"), "LNT-040 invalid-network"),
        (
            extra(
                "policy.linkerd.io/v1beta1",
                "ServerAuthorization",
                "client: {unauthenticated: true, meshTLS: {}}",
            ),
            "LNT-040 contradictory-client",
        ),
        (extra(*SPLIT), "LNT-043 needs-extension"),
        (
            extra(
                "apps/v1", "Deployment", DEPLOYMENT, annotations={"linkerd.io/inject": "enabled"}
            ),
            "LNT-044 not-on-template:linkerd.io/inject",
        ),
    ],
)
def test_a_mistake_in_another_object(objects: list[Object], code: str) -> None:
    assert codes(objects) == {code}


def test_objects_outside_the_files_are_no_mistake() -> None:
    for obj in extra(*SPLIT):
        assert codes([obj]) == set()


def verdict(objects: list[Object], check: str) -> tuple[Verdict, str]:
    def of_kind(group: str, kind: str) -> list[Object]:
        return [
            obj
            for obj in objects
            if (obj["apiVersion"].rpartition("/")[0], obj["kind"]) == (group, kind)
        ]

    judge, snapshot = Judge(), SimpleNamespace(of_kind=of_kind, list=lambda *_: of_kind("", "Pod"))
    options: Object = {"namespaces": []} if check == "traffic" else {}
    getattr(checks, f"check_{check}")(
        cluster=SimpleNamespace(snapshot=snapshot), judge=judge, **options
    )
    return judge.conclude()[0], ",".join(
        f.code for f in judge.findings if f.verdict is Verdict.FAILED
    )


REFUSED = "conditions: [{type: Accepted, status: 'False', reason: Gone, message: text}]"


@pytest.mark.parametrize(
    ("check", "kind", "patch", "code"),
    [
        ("policies", "Server", "metadata: {name: other}", "missing:Server"),
        (
            "policies",
            "MeshTLSAuthentication",
            "metadata: {name: other}",
            "missing:MeshTLSAuthentication",
        ),
        ("policies", "Server", "spec: {port: web}", "unknown-port"),
        (
            "traffic",
            "HTTPRoute",
            f"status: {{parents: [{{controllerName: {CONTROLLER}, parentRef: {{name: a}}, {REFUSED}}}]}}",
            "not-accepted",
        ),
        (
            "links",
            "Link",
            f"status: {{mirrorServices: [{{remoteRef: {{name: a, namespace: b}}, {REFUSED}}}]}}",
            "not-mirrored:Gone",
        ),
        ("links", "Link", "spec: {targetClusterName: east}", "no-link"),
        ("links", "Link", "spec: {selector: null}", "no-selector"),
    ],
)
def test_a_check_fails_on_a_cluster(check: str, kind: str, patch: str, code: str) -> None:
    assert verdict(GOOD, check) == (Verdict.PASSED, "")
    assert verdict(changed(kind, patch), check) == (Verdict.FAILED, code)


@pytest.mark.parametrize(
    ("labels", "expected"), [("{}", Verdict.FAILED), ("{linkerd.io/extension: a}", Verdict.PASSED)]
)
def test_the_chart_of_an_extension_may_authorize_one_that_is_not_installed(
    labels: str, expected: Verdict
) -> None:
    spec = "{requiredAuthenticationRefs: [{kind: ServiceAccount, name: prometheus, namespace: linkerd-viz}]}"
    objects = changed("AuthorizationPolicy", f"{{metadata: {{labels: {labels}}}, spec: {spec}}}")
    assert verdict(objects, "policies")[0] is expected


def test_missing_evidence_is_no_pass() -> None:
    assert verdict(changed("HTTPRoute", "status: null"), "traffic")[0] is Verdict.INCONCLUSIVE
    assert (
        verdict(changed("Service", "metadata: {labels: null}"), "links")[0] is Verdict.INCONCLUSIVE
    )


@pytest.mark.parametrize(
    "selector", ["matchExpressions: [{key: app, operator: In}]", "matchLabels: {version: 1}"]
)
def test_an_invalid_selector_does_not_stop_the_check(selector: str) -> None:
    """The CRD accepts these selectors."""
    objects = changed("Server", f"spec: {{podSelector: {{{selector}}}}}")
    assert verdict(objects, "policies")[0] is Verdict.INCONCLUSIVE
