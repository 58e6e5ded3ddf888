"""The rules of ``k8sha lint`` for Linkerd."""

from collections.abc import Iterator

from pytest_k8sha.extension import FieldPath, Finding, LintRules, Object, Scope, lint_rule
from pytest_k8sha.systems.linkerd import links, policy_rules, traffic_rules
from pytest_k8sha.systems.linkerd.mistakes import INEFFECTIVE_ROUTE, REJECTED
from pytest_k8sha.systems.linkerd.policy_rules import GROUP


@lint_rule(REJECTED, policy_rules.INEFFECTIVE_POLICY, kinds=[(GROUP, "Server")])
def _server(server: Object, scope: Scope) -> Iterator[Finding]:
    pods = [pod for pod in scope.pods if pod.namespace == server["metadata"]["namespace"]]
    return policy_rules.server_mistakes(
        server, [{"metadata": {"labels": p.labels}, "spec": p.spec} for p in pods]
    )


@lint_rule(REJECTED, INEFFECTIVE_ROUTE, kinds=[traffic_rules.SPLIT])
def _split(split: Object, scope: Scope) -> Iterator[Finding]:
    """Other meshes read TrafficSplits too, so only a Link shows that this one is for Linkerd."""
    yield from traffic_rules.traffic_mistakes(split, scope)
    has_adaptor = any("smi-adaptor" in pod.name for pod in scope.pods)
    if scope.objects(links.GROUP, "Link") and not has_adaptor:
        message = "Linkerd 2.12 and later apply a TrafficSplit only with the linkerd-smi extension"
        remedy = "use an HTTPRoute with weighted backendRefs, or install that extension"
        yield INEFFECTIVE_ROUTE.failed(
            "needs-extension", FieldPath(split, ("kind",)), message, remedy
        )


LINT_RULES = [LintRules.of(links, policy_rules, traffic_rules, __name__)]
