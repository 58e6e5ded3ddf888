"""The network policies of a cluster: those that are evaluated, and those that can overrule them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import product
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from pytest_k8sha.core.errors import FileProblems, RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.network import cluster_policy, unevaluated
from pytest_k8sha.models.network import policy as written
from pytest_k8sha.models.network.admin import KINDS, AdminPolicy, Subject
from pytest_k8sha.models.network.connectivity_matrix import Cell, Expected, Promise, promise_for
from pytest_k8sha.models.network.endpoints import Address, Namespace, Place, Pod
from pytest_k8sha.models.network.evaluate import Evaluator, is_subject_to_policies
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction, Policy, Selector
from pytest_k8sha.models.network.unevaluated import Unevaluated

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind

IP_BLOCK = "whether an ipBlock matches pod IPs depends on the network plugin: it does in Calico, and not in Cilium"


@dataclass
class Rules:
    """Every policy of a cluster. ``cilium``: an ipBlock may not match pods, see `ip_block_skips_pods`."""

    policies: list[Policy]
    admin: list[AdminPolicy] = field(default_factory=list)
    unevaluated: list[Unevaluated] = field(default_factory=list)
    cilium: bool = False

    @classmethod
    def of(cls, cluster: ConnectedCluster, namespace: str = "") -> Rules:
        """Reads the rules, with the NetworkPolicies of one namespace or of all. A policy that cannot be parsed is
        unevaluated. Raises `RequestError` if NetworkPolicies cannot be listed."""
        objects = cluster.snapshot.current(written.API_VERSION, "NetworkPolicy", namespace)
        shared = cluster.snapshot.derived(
            "network policies of other kinds", lambda: _other_kinds(cluster)
        )
        rules = replace(shared, policies=[], unevaluated=[*shared.unevaluated])
        for obj in objects:
            rules.add(obj)
        return rules

    @classmethod
    def of_manifests(cls, objects: Iterable[Mapping[str, Any]]) -> Rules:
        """Reads the NetworkPolicies among objects. No schema has validated those of other APIs, so they are
        unevaluated, and may apply to any namespace."""
        rules = cls([])
        for obj in objects:
            if (obj["apiVersion"], obj["kind"]) == (written.API_VERSION, "NetworkPolicy"):
                rules.add(obj)
            elif obj["kind"].endswith("NetworkPolicy"):
                rules.unevaluated.append(Unevaluated(f"{obj['kind']} {name_of(obj)}"))
        return rules

    def add(self, obj: Mapping[str, Any]) -> None:
        """Adds a NetworkPolicy."""
        try:
            self.policies.append(written.of(obj))
        except FileProblems as error:
            namespace = obj["metadata"]["namespace"]
            name = f"NetworkPolicy {namespace}/{name_of(obj)}"
            self.unevaluated.append(Unevaluated(_unparsed(name, error), namespace))

    def add_admin(self, obj: Mapping[str, Any]) -> None:
        """Adds a policy of ``policy.networking.k8s.io``. An unknown field in the rules of one direction leaves the
        other direction evaluated."""
        name = f"{obj['kind']} {name_of(obj)}"
        spec = obj.get("spec") or {}
        selector = _subject_namespaces(spec)
        if _has_unmodelled_peers(spec):
            part = f"the domainNames and nodes peers of {name}"
            external = Unevaluated(part, "", ("Egress",), external=True, selector=selector)
            self.unevaluated.append(external)

        try:
            self.admin.append(AdminPolicy.of(obj))
        except FileProblems as error:
            fields = [problem.field.removeprefix("spec.") for problem in error.problems]
            invalid = {path.partition(".")[0] for path in fields}
            directions = DIRECTIONS
            if invalid <= {"ingress", "egress"}:
                directions = tuple(each for each in DIRECTIONS if each.lower() in invalid)
                rest = {key: value for key, value in spec.items() if key not in invalid}
                self.admin.append(AdminPolicy.of({**obj, "spec": rest}))

            unparsed = Unevaluated(_unparsed(name, error), "", directions, selector=selector)
            self.unevaluated.append(unparsed)

    def evaluator(self) -> Evaluator:
        """Returns a new evaluator for the policies that were parsed."""
        return Evaluator(self.policies, self.admin)

    def promises(
        self, connections: Sequence[Cell], nodes: Sequence[Address]
    ) -> dict[Cell, Promise]:
        """The result of the evaluated policies for each connection; ``why`` names those that can overrule it."""
        evaluator = self.evaluator()
        promises = {cell: promise_for(evaluator, cell, nodes) for cell in connections}
        for cell, promise in promises.items():
            allowed = promise.expected is not Expected.BLOCKED
            overruling = self.overruling(cell.source, cell.target, allowed=allowed)
            if overruling:
                promises[cell] = replace(
                    promise, why=(*promise.why, f"not evaluated: {unevaluated.names(overruling)}")
                )
        return promises

    def unevaluated_in(self, namespace: Namespace, direction: Direction) -> list[Unevaluated]:
        """The unevaluated policies that apply to a namespace and a direction."""
        key = namespace, direction
        if key not in self._applying:
            self._applying[key] = [
                p for p in self.unevaluated if direction in p.directions and p.applies_to(namespace)
            ]
        return self._applying[key]

    def overruling(self, source: Place, target: Place, *, allowed: bool) -> list[Unevaluated]:
        """The unevaluated policies that can deny an ``allowed`` connection, or allow a denied one."""
        policies = []
        if isinstance(source, Pod) and not source.host_network:
            policies += self.unevaluated_in(source.namespace, "Egress")
        if isinstance(target, Pod) and not target.host_network:
            policies += self.unevaluated_in(target.namespace, "Ingress")
            policies = [policy for policy in policies if not policy.external]

        if allowed:
            return policies
        return [policy for policy in policies if policy.can_allow]

    def needs_ip_block(self, source: Place, target: Place, protocol: str, port: int) -> bool:
        """Whether an allowed connection between two pods would be denied if no ipBlock matched pod IPs."""
        between_pods = is_subject_to_policies(source) and is_subject_to_policies(target)
        return between_pods and not self._by_selectors.evaluate(source, target, protocol, port)

    def notes(self, namespaces: Iterable[Namespace], *, external: bool = True) -> dict[str, str]:
        """The names of the unevaluated policies that apply to the namespaces, by their scope."""
        return {
            finding.subject: finding.seen for finding in self.skipped(namespaces, external=external)
        }

    def skipped(
        self, namespaces: Iterable[Namespace], *, external: bool = True
    ) -> Iterator[Finding]:
        """Yields a finding for each scope with unevaluated policies that apply to the namespaces."""
        by_namespace: dict[str, list[Unevaluated]] = {}
        for namespace, direction in product(namespaces, DIRECTIONS):
            for policy in self.unevaluated_in(namespace, direction):
                if external or not policy.external:
                    by_namespace.setdefault(policy.namespace, []).append(policy)

        for name, policies in by_namespace.items():
            reason = f"not evaluated: {unevaluated.names(policies)}"
            if name:
                about = ObjectRef.for_namespace(name)
                yield Finding.skipped(f"policies of namespace {name}", reason, about=about)
            else:
                yield Finding.skipped(ObjectRef.for_name("cluster-wide policies"), reason)

    @cached_property
    def _applying(self) -> dict[tuple[Namespace, Direction], list[Unevaluated]]:
        """The cache of `unevaluated_in`."""
        return {}

    @cached_property
    def _by_selectors(self) -> Evaluator:
        return Evaluator(self.policies, self.admin, ip_blocks=False)


def _is_admin(kind: Kind) -> bool:
    return kind.group == cluster_policy.GROUP and kind.kind in {*KINDS, cluster_policy.KIND}


def _other_kinds(cluster: ConnectedCluster) -> Rules:
    """Reads all policies that are not NetworkPolicies of Kubernetes: admin policies, and those of add-ons."""
    overruling = unevaluated.read(
        cluster, lambda kind: kind.group == written.GROUP or _is_admin(kind)
    )
    rules = Rules([], [], overruling, unevaluated.ip_block_skips_pods(cluster))
    for kind in filter(_is_admin, cluster.kinds):
        try:
            for obj in cluster.snapshot.current(kind.api_version, kind.kind):
                rules.add_admin({**obj, "kind": kind.kind})
        except RequestError as error:
            rules.unevaluated.append(Unevaluated(unevaluated.unlisted(kind, error)))
    return rules


def _has_unmodelled_peers(spec: Mapping[str, Any]) -> bool:
    """Whether an admin policy has egress peers by domain name or by node label, which are not evaluated."""
    for rule in spec.get("egress") or []:
        if any(peer.get("domainNames") or peer.get("nodes") for peer in rule.get("to") or []):
            return True
    return False


def _unparsed(name: str, error: FileProblems) -> str:
    return f"{name} ({error.problems[0].field} is not supported)"


def _subject_namespaces(spec: Mapping[str, Any]) -> Selector | None:
    """Returns the namespaces that an admin policy applies to; None, meaning all, if its subject is invalid."""
    try:
        return Subject.model_validate(spec.get("subject")).namespace_selector
    except ValidationError:
        return None
