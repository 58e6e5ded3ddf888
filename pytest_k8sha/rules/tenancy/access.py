"""The access matrix: the authorizers' decision for one persona on every verb of every resource and subresource.

A cluster has about 600 such pairs, and each persona is checked against each neighbour. Reviewing all of them takes a
second per persona and namespace, so the persona's rules are requested first (SelfSubjectRulesReview). If that list is
complete (``incomplete: false``), two pairs that match the same rules get the same decision. Each pair that matches a
rule is reviewed individually, and the others with one review per resource and subresource. If any of those is allowed,
the list was not complete after all. In that case, and whenever the list is marked incomplete (as with a webhook
authorizer), all pairs are reviewed, plus the objects that the rules name.

A namespace may have many service accounts, all in the same groups. If two of them also have the same rules in a
namespace, only their names differ, and the unmatched pairs are reviewed only for the first. Many personas share the
reviews of unmatched pairs, and each gets at least one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import lru_cache, partial
from itertools import permutations
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, K8shaError, RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import nonce
from pytest_k8sha.rules.tenancy.default_permissions import DEFAULT_PERMISSIONS, PUBLIC_BINDINGS
from pytest_k8sha.rules.tenancy.rbac_rules import ANONYMOUS, RbacRules

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.rules.tenancy.tenant import Persona, Tenant

VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")
THREADS = 4
SAMPLES = 16
"""With at least twice this many scans, about this many of them review each resource that no rule matches."""

REVIEWS = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
RULES = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"

SELF_REVIEWS = frozenset(
    {
        ("authorization.k8s.io", "selfsubjectaccessreviews"),
        ("authorization.k8s.io", "selfsubjectrulesreviews"),
        ("authentication.k8s.io", "selfsubjectreviews"),
    }
)
"""The self-reviews that system:basic-user allows every authenticated user."""

HARMLESS = frozenset(
    {
        ("storage.k8s.io", "storageclasses"),
        ("networking.k8s.io", "ingressclasses"),
        ("gateway.networking.k8s.io", "gatewayclasses"),
        ("scheduling.k8s.io", "priorityclasses"),
        ("node.k8s.io", "runtimeclasses"),
        ("certificates.k8s.io", "clustertrustbundles"),
    }
)
"""Cluster-scoped kinds that tenants may read: their objects refer to them, and they reveal nothing about others."""

READING = frozenset({"get", "list", "watch"})


@dataclass(frozen=True)
class Pair:
    """A verb on a resource or subresource. ``name`` is set only if a rule names a single object."""

    verb: str
    group: str
    resource: str
    subresource: str = ""
    name: str = ""

    @property
    def what(self) -> str:
        """``secrets``, ``deployments.apps/scale``, ``configmaps 'ca'``."""
        full = f"{self.resource}.{self.group}" if self.group else self.resource
        return full + (f"/{self.subresource}" if self.subresource else "") + (f" {self.name!r}" if self.name else "")

    @property
    def granted_to_everybody(self) -> bool:
        kind = self.group, self.resource
        return kind in SELF_REVIEWS or any(kind in distro.self_reviews for distro in PUBLIC_BINDINGS)

    @property
    def tolerable(self) -> bool:
        """Whether any user may have this permission, because it reveals nothing about other tenants."""
        return self.granted_to_everybody or (self.verb in READING and (self.group, self.resource) in HARMLESS)


@dataclass
class Scan:
    """The permissions of one persona in one scope. ``asked`` access reviews decided ``decided`` pairs."""

    persona: Persona
    namespace: str
    allowed: list[tuple[Pair, str]] = field(default_factory=list)
    decided: int = 0
    asked: int = 0
    problems: list[str] = field(default_factory=list)
    groups: frozenset[str] | None = None
    """The API groups that the rules name; None if the list of rules may be incomplete."""
    bindings: dict[Pair, list[str]] = field(default_factory=dict)
    """The reason for each binding that grants an allowed pair. ``allowed`` has the first."""

    @property
    def where(self) -> str:
        return self.namespace or "the cluster scope"

    def reasons(
        self, leave_out: Callable[[Pair], bool] = lambda pair: pair.granted_to_everybody
    ) -> dict[str, list[Pair]]:
        """Groups the allowed pairs by the reason, once for each binding that grants them. Omits those that the
        distribution grants to all users."""
        by_reason: dict[str, list[Pair]] = {}
        for pair, first in self.allowed:
            for reason in self.bindings.get(pair) or [first]:
                is_default = any(distro.is_default(pair.verb, pair.what, reason) for distro in DEFAULT_PERMISSIONS)
                if not (leave_out(pair) or is_default):
                    by_reason.setdefault(reason, []).append(pair)
        return by_reason


def served_pairs(kinds: Iterable[Kind], *, namespaced: bool) -> list[Pair]:
    """Every verb that the server offers on every resource and subresource of that scope."""
    pairs = []
    for kind in kinds:
        if kind.namespaced is not namespaced:
            continue
        pairs += [Pair(verb, kind.group, kind.plural) for verb in VERBS if verb in kind.verbs]
        for name, verbs in sorted(kind.subresources.items()):
            pairs += [Pair(verb, kind.group, kind.plural, name) for verb in VERBS if verb in verbs]
    return pairs


@dataclass(frozen=True)
class Rule:
    """One rule of a SelfSubjectRulesReview."""

    verbs: frozenset[str]
    groups: frozenset[str]
    resources: frozenset[str]
    names: tuple[str, ...] = ()

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> Rule:
        return cls(
            verbs=frozenset(data.get("verbs") or ()),
            groups=frozenset(data.get("apiGroups") or ()),
            resources=frozenset(data.get("resources") or ()),
            names=tuple(data.get("resourceNames") or ()),
        )

    def matches(self, pair: Pair) -> bool:
        """Matches like RBAC, ignoring resource names (k8s.io/component-helpers/auth/rbac/validation)."""
        if not {pair.verb, "*"} & self.verbs or not {pair.group, "*"} & self.groups:
            return False
        if not pair.subresource:
            return bool({pair.resource, "*"} & self.resources)
        return bool({f"{pair.resource}/{pair.subresource}", f"*/{pair.subresource}", "*"} & self.resources)


def plan(pairs: Sequence[Pair], rules: Sequence[Rule], turn: int = 0) -> tuple[list[Pair], list[Pair]]:
    """Returns the pairs that match a rule, and one of the others for each resource and subresource. A rule with
    resourceNames adds a pair for each name. ``turn`` rotates the verb that represents the others."""
    matched: list[Pair] = []
    unmatched: dict[tuple[str, str, str], list[Pair]] = {}
    for pair in pairs:
        hits = [rule for rule in rules if rule.matches(pair)]
        if any(not rule.names for rule in hits):
            matched.append(pair)
            continue
        names = sorted({name for rule in hits for name in rule.names})
        matched += [replace(pair, name=name) for name in names]
        unmatched.setdefault((pair.group, pair.resource, pair.subresource), []).append(pair)
    sample = [group[(number + turn) % len(group)] for number, group in enumerate(unmatched.values())]
    return matched, sample


def scan(cluster: Cluster, questions: Iterable[tuple[Persona, str]]) -> list[Scan]:
    """Decides the whole matrix for each persona and namespace; ``""`` is the cluster scope. Only cluster-scoped
    resources are reviewed there: a cluster-wide permission on a namespaced resource shows up in the neighbour's
    namespace."""
    pairs = {flag: served_pairs(cluster.kinds, namespaced=flag) for flag in (True, False)}
    scans = review_access((persona, namespace, pairs[bool(namespace)]) for persona, namespace in questions)
    # This includes versions cached before their API server became unavailable.
    served_versions = {kind.api_version for kind in cluster.client.discovery.kinds}
    for version, why in cluster.client.discovery.unavailable.items():
        if version in served_versions:
            continue
        group = version.partition("/")[0]
        for persona_scan in scans:
            if persona_scan.groups is None or {group, "*"} & persona_scan.groups:
                persona_scan.problems.append(f"the resources of {group}, for which API discovery failed: {why}")
    return scans


def review_access(questions: Iterable[tuple[Persona, str, Sequence[Pair]]], telling: Sequence[Pair] = ()) -> list[Scan]:
    """Decides these pairs for each persona and namespace with the fewest reviews that prove the result.

    A sample of the ``telling`` pairs (default: all) confirms that the server lists every rule. If it does not, as on
    managed clusters, those pairs are reviewed in every namespace, and each other pair in one of the persona's
    namespaces.
    """
    scans = [(Scan(persona, namespace, decided=len(pairs)), pairs) for persona, namespace, pairs in questions]
    scope_counts = Counter(scan.persona for scan, _ in scans)
    with ThreadPoolExecutor(THREADS) as pool:
        rule_lists = list(pool.map(lambda q: rules_of(q[0]), scans))
        first: dict[Any, tuple[Scan, list[Pair], list[Pair]]] = {}
        planned, sharers = [], max(1, len(scans) // SAMPLES)
        plans: dict[Any, tuple[list[Pair], list[Pair]]] = {}
        for turn, ((scan, pairs), listed_rules) in enumerate(zip(scans, rule_lists, strict=True)):
            rules, complete = listed_rules or ([], False)
            scan.groups = frozenset().union(*(rule.groups for rule in rules)) if complete else None
            key = (scan.namespace, scan.persona.groups, tuple(rules), tuple(pairs)) if complete else turn
            if key not in first:
                variant = tuple(rules), id(pairs), turn // sharers
                if variant not in plans:
                    to_review, sample = plan(pairs, rules, turn // sharers)
                    plans[variant] = to_review, plan(telling, rules, turn // sharers)[1] if telling else sample
                to_review, sample = plans[variant]
                sample = sample[turn % min(sharers, len(sample) or 1) :: sharers]
                if sharers > 1:
                    to_review = [pair for pair in to_review if not pair.granted_to_everybody]
                if not complete:
                    share = pairs
                    if telling:
                        share = [*telling, *pairs[turn % scope_counts[scan.persona] :: scope_counts[scan.persona]]]
                        scan.decided = len({*share, *to_review})
                    to_review, sample = list(dict.fromkeys([*share, *to_review])), []
                first[key] = scan, sample, to_review
            representative, sample, to_review = first[key]
            own_sample = sample if representative is scan else []
            planned.append((scan, pairs, own_sample, (representative, sample)))
            _review(pool, scan, [*to_review, *own_sample])
        for scan, pairs, own_sample, (representative, sampled) in planned:
            if {pair for pair, _ in representative.allowed} & set(sampled):
                reviewed = {pair for pair, _ in scan.allowed} | set(own_sample)
                _review(pool, scan, [pair for pair in pairs if pair not in reviewed])
    for scan, _ in scans:
        scan.problems.sort()  # threads have added them
    trace_bindings([scan for scan, _ in scans])
    return [scan for scan, _ in scans]


def trace_bindings(scans: Sequence[Scan]) -> None:
    """Finds every binding that grants each allowed pair. Of several, the API server names a random one in each review.
    Its reason stays if no binding grants the pair, or if the bindings cannot be read."""
    by_cluster: dict[int, RbacRules] = {}
    for scan in scans:
        if all(pair.granted_to_everybody for pair, _ in scan.allowed):
            continue
        persona, cluster = scan.persona, scan.persona.cluster
        try:
            rbac = by_cluster.get(id(cluster)) or cluster.snapshot.derived("rbac", partial(RbacRules, cluster))
        except K8shaError:
            return
        by_cluster[id(cluster)] = rbac
        for reason, listed in rbac.by_reason(persona.user, persona.groups, scan.namespace).items():
            rules = [Rule.of(rule) for rule in listed]
            for pair, _ in scan.allowed:
                if any(rule.matches(pair) and (not rule.names or pair.name in rule.names) for rule in rules):
                    scan.bindings.setdefault(pair, []).append(reason)
        scan.allowed = [(pair, scan.bindings.get(pair, [reason])[0]) for pair, reason in scan.allowed]


def rules_of(scan: Scan) -> tuple[list[Rule], bool] | None:
    """Returns the persona's rules in a namespace, and whether the server reports the list as complete.

    Returns None without a response, which the scan records as a problem: nothing else shows which objects a rule names.
    The request uses impersonation and changes nothing, so it needs no new credentials. A login that may not impersonate
    the persona reads the rules from Roles and bindings.
    """
    persona, namespace = scan.persona, scan.namespace or "default"
    try:
        key = "rules", persona.user, persona.groups, namespace
        return persona.cluster.snapshot.derived(key, lambda: _rules(persona, namespace))
    except RequestError as error:
        scan.problems.append(f"which objects the rules name: {error}")
        return None


def _rules(persona: Persona, namespace: str) -> tuple[list[Rule], bool]:
    cluster = persona.cluster
    reviewed = None
    try:
        if persona.user != ANONYMOUS:  # the anonymous user may not create a SelfSubjectRulesReview
            reviewed = _rules_review(cluster.client.impersonate(persona.user, persona.groups), namespace)
    except ApiError as error:
        if error.status != 403 or "cannot impersonate" not in error.message:
            raise
    rules, complete = reviewed or (
        cluster.snapshot.derived("rbac", lambda: RbacRules(cluster)).of(persona.user, persona.groups, namespace),
        cluster.snapshot.derived("only rbac", lambda: _only_rbac_decides(persona)),
    )
    return [_shared(Rule.of(rule)) for rule in rules], complete


@lru_cache(maxsize=1024)
def _shared(rule: Rule) -> Rule:
    """Interns equal rules: thousands of responses contain the same few."""
    return rule


def _rules_review(client: Client, namespace: str) -> tuple[list[dict[str, Any]], bool]:
    body = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview", "spec": {"namespace": namespace}}
    status = client.request("POST", RULES, body=body).get("status") or {}
    return status.get("resourceRules") or [], not (status.get("incomplete") or status.get("evaluationError"))


def _only_rbac_decides(persona: Persona) -> bool:
    """Returns whether RBAC is the only authorizer. A webhook makes the login's own list of rules incomplete, and ABAC
    gives a reason for a denial."""
    client = persona.cluster.client
    status = client.request("POST", REVIEWS, body=persona.review(nonce("verb"), resource=nonce("resource")))["status"]
    return _rules_review(client, "default")[1] and not (status.get("allowed") or status.get("reason"))


def _review(pool: ThreadPoolExecutor, scan: Scan, pairs: Sequence[Pair]) -> None:
    client = scan.persona.cluster.client

    def ask(pair: Pair) -> tuple[Pair, bool, str]:
        body = scan.persona.review(
            pair.verb,
            group=pair.group,
            resource=pair.resource,
            subresource=pair.subresource,
            namespace=scan.namespace,
            name=pair.name,
        )
        try:
            status = client.request("POST", REVIEWS, body=body)["status"]
        except RequestError as error:
            scan.problems.append(f"{pair.verb} {pair.what}: {error}")
            return pair, False, ""
        if status.get("evaluationError") and not status.get("allowed"):
            scan.problems.append(f"{pair.verb} {pair.what}: {status['evaluationError']}")
        return pair, bool(status.get("allowed")), str(status.get("reason") or "no reason was given")

    for pair, allowed, reason in pool.map(ask, pairs):
        scan.asked += 1
        if allowed:
            scan.allowed.append((pair, reason))


def listing(pairs: Iterable[Pair], most: int = 12) -> str:
    """Formats permissions grouped by resource: ``get, list secrets; create pods/exec; …``."""
    verbs = _verbs_by_resource(pairs)
    shown = "; ".join(f"{', '.join(names)} {resource}" for resource, names in verbs[:most])
    return shown + (f"; and {len(verbs) - most} more resources" if len(verbs) > most else "")


def permissions_code(pairs: Iterable[Pair], most: int = 12) -> str:
    """Formats permissions for a cause code, so that additional permissions produce a new finding."""
    verbs = _verbs_by_resource(pairs)
    shown = ";".join(f"{','.join(names)} {resource}" for resource, names in verbs[:most])
    return shown + (f":{len(verbs) - most}" if len(verbs) > most else "")


def _verbs_by_resource(pairs: Iterable[Pair]) -> list[tuple[str, list[str]]]:
    """The most dangerous resources come first."""
    verbs = grouped((pair.what, pair.verb) for pair in pairs)
    return sorted(verbs.items(), key=lambda item: (not item[0].startswith(("secrets", "pods/exec", "*")), item[0]))


def with_next_tenant(tenants: Sequence[Tenant]) -> Iterator[tuple[Tenant, Tenant]]:
    """Pairs each tenant with the next, and the last with the first. A single tenant is paired with itself."""
    return zip(tenants, [*tenants[1:], tenants[0]], strict=True)


def pairs_of_tenants(tenants: Sequence[Any]) -> Iterator[tuple[Any, Any]]:
    """Every ordered pair of two different tenants."""
    return permutations(tenants, 2)
