"""The rules of ``k8sha lint`` for Linkerd."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.engine.finding import FieldPath
from pytest_k8sha.rules.lint.system_rules import LintRules
from pytest_k8sha.systems.linkerd import links, policy_rules, traffic_rules
from pytest_k8sha.systems.linkerd.mistakes import INEFFECTIVE_ROUTE
from pytest_k8sha.systems.linkerd.policy_rules import GROUP

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Scope
    from pytest_k8sha.rules.workloads.objects import Object

ANNOTATED = (("", "Namespace"), ("", "Pod"), ("apps", "Deployment"), ("apps", "StatefulSet"), ("apps", "DaemonSet"))


def _server(server: Object, scope: Scope) -> Iterator[Finding]:
    pods = [pod for pod in scope.pods if pod.namespace == server["metadata"]["namespace"]]
    return policy_rules.server_mistakes(server, [{"metadata": {"labels": p.labels}, "spec": p.spec} for p in pods])


def _split(split: Object, scope: Scope) -> Iterator[Finding]:
    """Other meshes read TrafficSplits too, so only a Link shows that this one is for Linkerd."""
    yield from traffic_rules.traffic_mistakes(split, scope)
    has_adaptor = any("smi-adaptor" in pod.name for pod in scope.pods)
    if scope.objects(links.GROUP, "Link") and not has_adaptor:
        message = "Linkerd 2.12 and later apply a TrafficSplit only with the linkerd-smi extension"
        remedy = "use an HTTPRoute with weighted backendRefs, or install that extension"
        yield INEFFECTIVE_ROUTE.failed("needs-extension", FieldPath(split, ("kind",)), message, remedy)


LINT_RULES = [
    LintRules(
        objects={
            (links.GROUP, "Link"): links.link_mistakes,
            ("", "Service"): links.export_mistakes,
            (GROUP, "Server"): _server,
            (GROUP, "AuthorizationPolicy"): policy_rules.authorization_mistakes,
            (GROUP, "MeshTLSAuthentication"): policy_rules.identity_mistakes,
            (GROUP, "NetworkAuthentication"): policy_rules.network_mistakes,
            (GROUP, "ServerAuthorization"): policy_rules.network_mistakes,
            traffic_rules.SPLIT: _split,
            traffic_rules.PROFILE: traffic_rules.traffic_mistakes,
            traffic_rules.ROUTE: traffic_rules.traffic_mistakes,
            **dict.fromkeys(ANNOTATED, policy_rules.annotation_mistakes),
        }
    )
]
