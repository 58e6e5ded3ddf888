"""The access matrix: the authorizers' decision for one persona on every verb of every resource and subresource.

A cluster has about 600 such pairs, and each persona is checked against each neighbour. Where RBAC is the only
authorizer, the decisions are computed from the persona's rules, and a sample of access reviews confirms them. With any
other authorizer, and after a review that allows more than the rules, all pairs are reviewed, plus the objects that the
rules name.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import chain, cycle, permutations
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError, RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.tenancy.authorizers import ALLOWS_MORE, DENIES_MORE, REVIEWS, Authorizers
from pytest_k8sha.rules.tenancy.default_permissions import DEFAULT_PERMISSIONS, PUBLIC_BINDINGS
from pytest_k8sha.rules.tenancy.rbac_rules import RbacRules

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.rules.tenancy.tenant import Persona, Tenant

VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")
THREADS = 4
SAMPLES = 16
"""The minimum number of scans of a check that get a review, even if earlier checks have confirmed the same rules."""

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
        return (
            full
            + (f"/{self.subresource}" if self.subresource else "")
            + (f" {self.name!r}" if self.name else "")
        )

    @property
    def granted_to_everybody(self) -> bool:
        kind = self.group, self.resource
        return kind in SELF_REVIEWS or any(
            kind in distro.self_reviews for distro in PUBLIC_BINDINGS
        )

    @property
    def tolerable(self) -> bool:
        """Whether any user may have this permission, because it reveals nothing about other tenants."""
        return self.granted_to_everybody or (
            self.verb in READING and (self.group, self.resource) in HARMLESS
        )


@dataclass(eq=False)
class Scan:
    """The permissions of one persona in one scope: ``decided`` pairs, for which it got ``asked`` access reviews."""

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
    spaces: Sequence[str] = ()
    """The namespaces with the same bindings, for which the result holds."""
    computed: bool = False

    @property
    def basis(self) -> str:
        if self.computed:
            return "computed from the RBAC rules, with a sample of access reviews"
        if Authorizers.of(self.persona.cluster).may_grant_unseen(self.persona):
            return "by access reviews, which do not show this user's cloud roles"
        return "by access reviews"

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
                is_default = any(
                    distro.is_default(pair.verb, pair.what, reason)
                    for distro in DEFAULT_PERMISSIONS
                )
                if not (leave_out(pair) or is_default):
                    by_reason.setdefault(reason, []).append(pair)
        return by_reason


Questions = Mapping[Scan, Sequence[Pair]]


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
        verbs, groups, resources = (
            frozenset(data.get(key) or ()) for key in ("verbs", "apiGroups", "resources")
        )
        return cls(verbs, groups, resources, tuple(data.get("resourceNames") or ()))

    def matches(self, pair: Pair) -> bool:
        """Matches like RBAC, ignoring resource names (k8s.io/component-helpers/auth/rbac/validation)."""
        if self.groups.isdisjoint((pair.group, "*")) or self.verbs.isdisjoint((pair.verb, "*")):
            return False
        if not pair.subresource:
            return bool({pair.resource, "*"} & self.resources)
        return bool(
            {f"{pair.resource}/{pair.subresource}", f"*/{pair.subresource}", "*"} & self.resources
        )


def plan(
    pairs: Sequence[Pair], rules: Sequence[Rule], turn: int = 0
) -> tuple[list[Pair], list[Pair]]:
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

    sample = [
        group[(number + turn) % len(group)] for number, group in enumerate(unmatched.values())
    ]
    return matched, sample


def scan(cluster: Cluster, questions: Iterable[tuple[Persona, str | Sequence[str]]]) -> list[Scan]:
    """Decides the whole matrix for each persona and namespace; ``""`` is the cluster scope. Only cluster-scoped
    resources are reviewed there: a cluster-wide permission on a namespaced resource shows up in the neighbour's
    namespace."""
    pairs = {flag: served_pairs(cluster.kinds, namespaced=flag) for flag in (True, False)}
    scans = review_access((persona, where, pairs[any(where)]) for persona, where in questions)
    # This includes versions cached before their API server became unavailable.
    served_versions = {kind.api_version for kind in cluster.client.discovery.kinds}
    for version, why in cluster.client.discovery.unavailable.items():
        if version in served_versions:
            continue

        group = version.partition("/")[0]
        for persona_scan in scans:
            if persona_scan.groups is None or {group, "*"} & persona_scan.groups:
                persona_scan.problems.append(
                    f"the resources of {group}, for which API discovery failed: {why}"
                )
    return scans


def review_access(
    questions: Iterable[tuple[Persona, str | Sequence[str], Sequence[Pair]]],
    telling: Sequence[Pair] = (),
) -> list[Scan]:
    """Decides these pairs for each persona and namespace with the fewest reviews that prove the result.

    Several namespaces with the same bindings get one scan, unless the server contradicts the rules. If it does not list
    every rule, as on managed clusters, the ``telling`` pairs (default: all) are reviewed in every namespace, and each
    other pair in one of the persona's namespaces.
    """
    # The linter imports this module, and starts no thread.
    from concurrent.futures import ThreadPoolExecutor

    listed = [
        (persona, [where] if isinstance(where, str) else where, pairs)
        for persona, where, pairs in questions
    ]
    scans: list[Scan] = []
    for cluster_questions in grouped(
        (id(question[0].cluster), question) for question in listed
    ).values():
        authorizers = Authorizers.of(cluster_questions[0][0].cluster)
        doubts = None
        # Each new doubt replaces computed decisions with reviews.
        while doubts != authorizers.doubts:
            doubts = set(authorizers.doubts)
            decided = {
                Scan(persona, group[0], decided=len(pairs), spaces=group): pairs
                for persona, spaces, pairs in cluster_questions
                for group in (
                    [[space] for space in spaces]
                    if doubts & {ALLOWS_MORE, persona.identity}
                    else [spaces]
                )
            }
            with ThreadPoolExecutor(THREADS) as pool:
                _decide(pool, authorizers, decided, () if ALLOWS_MORE in doubts else telling)
        scans += decided

    for scan in scans:
        scan.problems.sort()  # threads have added them
    return scans


def _decide(
    pool: Executor, authorizers: Authorizers, scans: Questions, telling: Sequence[Pair]
) -> None:
    scope_counts = Counter(scan.persona for scan in scans)
    by_identity = grouped((scan.persona.identity, scan) for scan in scans).values()
    rule_lists = dict(
        chain.from_iterable(pool.map(lambda group: [(s, rules_of(s)) for s in group], by_identity))
    )
    plans: dict[Hashable, tuple[list[Pair], list[Pair]]] = {}
    denied: dict[Scan, list[Pair]] = {}
    for turn, (scan, pairs) in enumerate(scans.items()):
        rules, complete = rule_lists[scan] or ([], False)
        complete &= ALLOWS_MORE not in authorizers.doubts
        scan.groups = frozenset().union(*(rule.groups for rule in rules)) if complete else None
        scan.computed = complete and authorizers.only_rbac
        variant = (tuple(rules), id(pairs))
        if variant not in plans:
            matched, unmatched = plan(pairs, rules, turn)
            plans[variant] = (
                matched,
                [pair for pair in unmatched if not pair.name or pair not in matched],
            )

        matched, unmatched = plans[variant]
        if scan.computed:
            scan.allowed, denied[scan] = [(pair, "") for pair in matched], unmatched
            continue

        scopes = scope_counts[scan.persona]
        to_review = list(
            dict.fromkeys(
                chain(telling, pairs[turn % scopes :: scopes] if telling else pairs, matched)
            )
        )
        scan.decided = len(to_review) if telling else scan.decided
        reasons = _review(pool, [(scan, scan.namespace, pair) for pair in to_review])
        scan.allowed = [
            (pair, reason) for pair, reason in zip(to_review, reasons, strict=True) if reason
        ]

    trace_bindings(list(scans))
    _confirm(pool, authorizers, denied)


def _confirm(pool: Executor, authorizers: Authorizers, denied: Questions) -> None:
    """Reviews a sample of the computed decisions, and records where the server contradicts them."""
    confirmed = set(authorizers.confirmed)
    allows = [
        (s, s.namespace, pair)
        for s in denied
        for pair in _allowed_sample(s, confirmed, authorizers.doubts)
    ]
    answers = _review(pool, [*allows, *_denied_sample(denied, confirmed)])
    if any(answers[len(allows) :]):
        authorizers.doubts.add(ALLOWS_MORE)

    for scan, reviewed in grouped(
        (s, (p, answer)) for (s, _, p), answer in zip(allows, answers, strict=False)
    ).items():
        if any(answer == "" and pair in scan.bindings for pair, answer in reviewed):
            authorizers.doubts.add(DENIES_MORE)
        reasons = dict(reviewed)
        scan.allowed = [
            (p, first or str(reasons[p])) for p, first in scan.allowed if reasons.get(p, first)
        ]

    if None not in answers:
        authorizers.confirmed.update(confirmed - authorizers.confirmed.keys())


def _allowed_sample(scan: Scan, confirmed: set[Hashable], doubts: set[Hashable]) -> Iterator[Pair]:
    """Yields the pairs that no binding explains, one pair for each binding or few pairs that make a finding, and one
    for each new resource and verb."""
    bindings: set[Hashable] = set()
    for pair, _ in scan.allowed:
        is_new = _add(confirmed, ("allowed", pair.what), ("allowed", pair.verb))
        reasons = scan.bindings.get(pair)
        is_finding = not pair.tolerable and (
            _add(bindings, *reasons or ()) or scan.decided <= SAMPLES
        )
        if is_new or is_finding or not reasons or DENIES_MORE in doubts:
            yield pair


def _denied_sample(denied: Questions, confirmed: set[Hashable]) -> Iterator[tuple[Scan, str, Pair]]:
    """Yields a review for each new identity, namespace and resource, and for at least `SAMPLES` scans."""
    scans = [scan for scan, pairs in denied.items() if pairs]
    for turn, scan in enumerate(scans):
        pairs = denied[scan]
        spaces = scan.spaces
        if _add(confirmed, scan.persona.identity) or turn % max(1, len(scans) // SAMPLES) == 0:
            space = spaces[turn % len(spaces)]
            pair = pairs[turn % len(pairs)]
            confirmed |= {("namespace", space), ("denied", pair.what)}
            yield scan, space, pair

    for alike in grouped((id(denied[scan]), scan) for scan in scans).values():
        pairs = denied[alike[0]]
        spaces_of = {space: scan for scan in alike for space in scan.spaces}
        for (space, scan), pair in zip(spaces_of.items(), cycle(pairs)):
            if _add(confirmed, ("namespace", space)):
                yield scan, space, pair

        for scan, pair in zip(cycle(alike), pairs):
            if _add(confirmed, ("denied", pair.what)):
                yield scan, scan.namespace, pair


def _add(existing: set[Hashable], *keys: Hashable) -> bool:
    """Adds the keys, and returns whether one of them is new."""
    is_new = not existing.issuperset(keys)
    existing.update(keys)
    return is_new


def trace_bindings(scans: Sequence[Scan]) -> None:
    """Finds every binding that grants each allowed pair. Of several, the API server names a random one in each review.
    Its reason stays if no binding grants the pair, or if the bindings cannot be read."""
    allowed = [scan for scan in scans if scan.allowed]
    try:
        clusters = {id(scan.persona.cluster): scan.persona.cluster for scan in allowed}
        rbac = {key: RbacRules.of_cluster(cluster) for key, cluster in clusters.items()}
    except K8shaError:
        return

    for scan in allowed:
        for reason, listed in (
            rbac[id(scan.persona.cluster)].by_reason(*scan.persona.identity, scan.namespace).items()
        ):
            rules = [Rule.of(rule) for rule in listed]
            for pair, _ in scan.allowed:
                if any(
                    rule.matches(pair) and (not rule.names or pair.name in rule.names)
                    for rule in rules
                ):
                    scan.bindings.setdefault(pair, []).append(reason)

        scan.allowed = [
            (pair, scan.bindings.get(pair, [reason])[0]) for pair, reason in scan.allowed
        ]


def rules_of(scan: Scan) -> tuple[list[Rule], bool] | None:
    """Returns the persona's rules in a namespace, and whether the list is complete.

    Returns None without a response, which the scan records as a problem: nothing else shows which objects a rule names.
    """
    persona = scan.persona
    namespace = scan.namespace or "default"

    def interned() -> tuple[list[Rule], bool]:
        rules, complete = Authorizers.of(persona.cluster).rules(persona, namespace)
        return [_shared(Rule.of(rule)) for rule in rules], complete

    try:
        return persona.cluster.snapshot.derived(("rules", persona.identity, namespace), interned)
    except RequestError as error:
        scan.problems.append(f"which objects the rules name: {error}")
        return None


@lru_cache(maxsize=1024)
def _shared(rule: Rule) -> Rule:
    """Interns equal rules: thousands of responses contain the same few."""
    return rule


def _review(pool: Executor, questions: Sequence[tuple[Scan, str, Pair]]) -> list[str | None]:
    """Returns the reason for each allowed pair, "" for a denied one, and None after an error."""

    def ask(question: tuple[Scan, str, Pair]) -> str | None:
        scan, namespace, pair = question
        body = scan.persona.review(**vars(pair), namespace=namespace)
        try:
            status = scan.persona.cluster.client.request("POST", REVIEWS, body=body)["status"]
        except RequestError as error:
            status = {"evaluationError": error}

        if status.get("allowed"):
            return str(status.get("reason") or "no reason was given")
        if status.get("evaluationError"):
            scan.problems.append(f"{pair.verb} {pair.what}: {status['evaluationError']}")
            return None
        return ""

    for scan, _, _ in questions:
        scan.asked += 1
    return list(pool.map(ask, questions))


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
    return sorted(
        verbs.items(),
        key=lambda item: (not item[0].startswith(("secrets", "pods/exec", "*")), item[0]),
    )


def with_next_tenant(tenants: Sequence[Tenant]) -> Iterator[tuple[Tenant, Tenant]]:
    """Pairs each tenant with the next, and the last with the first. A single tenant is paired with itself."""
    return zip(tenants, [*tenants[1:], tenants[0]], strict=True)


def pairs_of_tenants(tenants: Sequence[Any]) -> Iterator[tuple[Any, Any]]:
    return permutations(tenants, 2)
