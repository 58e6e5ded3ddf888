"""Reports the declared calls that the network policies deny. A finding is about the policy that has to change."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.network.calls import peers
from pytest_k8sha.models.network.calls.decisions import Decisions, Denial
from pytest_k8sha.models.network.calls.declared import Call, configured_calls, declared_calls
from pytest_k8sha.models.network.policy import policy_ref
from pytest_k8sha.models.tenants.messages import listed
from pytest_k8sha.models.workloads.custom_kinds import controller_labels
from pytest_k8sha.models.workloads.results import uncertain

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.calls.network import Network
    from pytest_k8sha.models.network.endpoints import Pod

RULE = "the network policies allow each declared connection"
_SHOWN = 3
_DNS = "the cluster DNS"
_NAME_LABELS = ("app.kubernetes.io/name", "app.kubernetes.io/component", "app", "component")


def judge_calls(
    network: Network, dependencies: DependencyMap, is_judged: Callable[[str], bool]
) -> Iterator[Finding]:
    """Yields a failure for each denied call with an end in a judged namespace, and names those that are undecided."""
    decisions = Decisions(network)
    results = []
    for call in declared_calls(network, dependencies):
        namespaces = {parts_of(call.caller)[1], parts_of(call.target)[1]} - {""}
        if call.endpoints and any(map(is_judged, namespaces)):
            results.append((call, decisions.of_call(call)))
    for call in _lookups(network, dependencies, is_judged):
        results.append((call, decisions.of_lookups(call.sources[0])))

    allowed = [call for call, denial in results if denial is None]
    used_by_others = {(call.shared_setting, call.target) for call in allowed if call.shared_setting}

    failures: dict[tuple[str, str], Finding] = {}
    undecided = []
    for call, denial in results:
        if denial and denial.doubt:
            undecided.append(((_restricted(denial).namespace.name, denial.doubt), call))
        elif denial:
            is_shared = (call.shared_setting, call.target) in used_by_others
            finding = _failed(network, call, denial, is_shared=is_shared)
            failures.setdefault((finding.subject, finding.code), finding)
    yield from failures.values()

    reported = {finding.object for finding in failures.values()}
    for policy in network.rules.policies:
        if is_judged(policy.namespace) and policy_ref(str(policy)) not in reported:
            yield from peers.unmatched_rules(network, policy)

    for (namespace, doubt), calls in grouped(undecided).items():
        names = listed((f"{call.caller} to {call.target}" for call in calls), _SHOWN)
        reason = f"cannot evaluate the connection from {names}: {doubt}"
        yield Finding.skipped(ObjectRef.for_namespace(namespace), reason)

    if allowed or not results:
        seen = f"the policies allow {len(allowed)} of {len(results)} that they may restrict"
        yield Finding.passed(ObjectRef.for_name("declared connections"), seen, rule=RULE)


def judge_configured_calls(network: Network, dependencies: DependencyMap) -> Iterator[Finding]:
    """Yields a failure for each edge of a map that is certainly denied, and for the DNS lookups of its callers."""
    decisions = Decisions(network)
    results = [(call, decisions.of_call(call)) for call in configured_calls(network, dependencies)]
    for call in _lookups(network, dependencies, lambda _: True):
        results.append((call, decisions.of_lookups(call.sources[0])))

    for call, denial in results:
        if denial and not denial.doubt:
            yield _failed(network, call, denial, is_shared=False)


def _lookups(
    network: Network, dependencies: DependencyMap, is_judged: Callable[[str], bool]
) -> Iterator[Call]:
    """Yields a call to the cluster DNS for each workload that is configured to call something by name."""
    targets: dict[str, str] = {}
    for edge in dependencies.edges:
        is_ip_address = edge.target.replace(".", "").isdecimal()
        if edge.source != "route" and not is_ip_address:
            targets.setdefault(edge.caller, edge.target)

    for caller, target in targets.items():
        _, namespace, _ = parts_of(caller)
        if not is_judged(namespace) or namespace not in network.policies:
            continue

        pods = network.pods_of(caller)
        spec = network.spec_of(caller) if pods else {}
        if pods and not has_own_resolver(spec):
            yield Call(caller, _DNS, f"the caller must look up {target}", (), pods)


def has_own_resolver(pod_spec: Object) -> bool:
    """Whether a pod may resolve names without the cluster DNS."""
    return pod_spec.get("dnsPolicy") in {"None", "Default"} or bool(pod_spec.get("hostAliases"))


def _restricted(denial: Denial) -> Pod:
    """Returns the pod whose policies deny the connection."""
    if denial.direction == "Egress" and denial.source:
        return denial.source
    return denial.endpoint.pod


def _failed(network: Network, call: Call, denial: Denial, *, is_shared: bool) -> Finding:
    _, protocol, port = denial.endpoint
    direction = denial.direction.lower()
    source = denial.source.name if denial.source else call.caller
    target = "its other pods" if call.target == call.caller else call.target
    seen = (
        f"no {direction} rule lets {source} reach {target} on {protocol} port {port}, although {call.reason}"
        f"{_explanation(network, call, denial)}"
    )
    if is_shared:
        seen = f"{seen}; other workloads share this setting, so this one may not use it"

    # A policy with rules is more likely to be the wrong one than a default deny.
    policies = sorted(denial.policies, key=lambda policy: not policy.rules(denial.direction))
    refs = [policy_ref(str(policy)) for policy in policies]
    subject = refs[0] if refs else ObjectRef.for_namespace(_restricted(denial).namespace.name)

    # The names of Jobs and of bare pods are often generated.
    kind, namespace, _ = parts_of(call.caller)
    caller = f"{kind} in {namespace}" if kind in {"Job", "Pod"} else call.caller
    finding = Finding.failed(
        subject,
        seen,
        rule=RULE,
        remedy=_remedy(call, denial),
        related=refs[1:],
        field=f"spec.{direction}",
        code=f"connection-denied:{caller} to {call.target}:{port}",
    )
    return uncertain(finding) if is_shared or denial.is_local_only else finding


def _explanation(network: Network, call: Call, denial: Denial) -> str:
    """Returns the likely mistake as the end of a message; empty if a rule is simply missing."""
    if denial.admin_rule:
        return f"; {denial.admin_rule}"

    for rule in denial.rules_for_port:
        for peer in rule.peers:
            selector = peer.namespace_selector
            if selector and network.namespaces and peers.matches_no_namespace(network, selector):
                where = "" if network.is_whole_cluster else " of the manifests"
                return f"; the namespaceSelector {selector} matches no namespace{where}"

    written = set[object]()
    for policy in denial.policies:
        for rule in policy.rules(denial.direction):
            written.update(entry.port for entry in rule.ports)
    if call.service_port in written and call.service_port != denial.endpoint.port:
        return f"; a rule has {call.service_port}, the port of the Service, but a policy sees that of the pods"

    return "; the port is open only to pods of this namespace" if denial.is_local_only else ""


def _remedy(call: Call, denial: Denial) -> str:
    if denial.admin_rule:
        return "if the connection is wanted, allow it in that cluster-wide policy"

    pod, protocol, port = denial.endpoint
    if call.target == _DNS:
        return f"add an egress rule for UDP and TCP port {port} to the namespace of the cluster DNS"

    if denial.direction == "Egress":
        peer = f"to {_as_peer(pod)}"
    elif denial.source:
        peer = f"from {_as_peer(denial.source)}"
    else:
        peer = "from the namespace or the addresses that the requests come from"
    return f"if the connection is wanted, add an {denial.direction.lower()} rule for {protocol} port {port} {peer}"


def _as_peer(pod: Pod) -> str:
    """Describes the peer that selects a pod, by labels that a new version keeps."""
    labels = {key: pod.labels[key] for key in _NAME_LABELS if key in pod.labels}
    if not labels:
        labels = {key: value for key, value in pod.labels.items() if key not in controller_labels()}

    namespace = f"one peer with the namespaceSelector {NAMESPACE_NAME}={pod.namespace.name}"
    return f"{namespace} and the podSelector {text(labels)}" if labels else namespace
