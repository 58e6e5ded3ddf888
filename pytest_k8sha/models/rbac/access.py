"""The access matrix: the authorizers' decision for one persona on every verb of every resource and subresource.

A cluster has about 600 such pairs, and each persona is checked against each neighbour. Where RBAC is the only
authorizer, the decisions are computed from the persona's rules, and `access_sample` confirms them. With any other
authorizer, and after a review that allows more than the rules, all pairs are reviewed, plus the objects that the rules
name.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import lru_cache, partial
from itertools import permutations
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core.errors import K8shaError, RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.rbac.access_sample import confirm, plan
from pytest_k8sha.models.rbac.access_scan import Questions, Scan
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.access_types import Rule as Rule
from pytest_k8sha.models.rbac.authorizers import ALLOWS_MORE, REVIEWS, Authorizers
from pytest_k8sha.models.rbac.rbac_rules import RbacRules
from pytest_k8sha.models.rbac.rule_comparison import allows

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.models.rbac.access_scan import Review
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant

VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")
THREADS = 4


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


def scan(
    cluster: ConnectedCluster, questions: Iterable[tuple[Persona, str | Sequence[str]]]
) -> list[Scan]:
    """Decides the whole matrix for each persona and namespace; ``""`` is the cluster scope. Only cluster-scoped
    resources are reviewed there: a cluster-wide permission on a namespaced resource shows up in the neighbour's
    namespace."""
    # Keyed by whether the resources are namespaced. any(where) is false for the cluster scope.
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
    by_cluster: dict[int, list[_Request]] = {}
    for persona, where, pairs in questions:
        namespaces = [where] if isinstance(where, str) else where
        by_cluster.setdefault(id(persona.cluster), []).append(_Request(persona, namespaces, pairs))

    scans: list[Scan] = []
    for requests in by_cluster.values():
        scans += _review_cluster(requests, telling)

    for scan in scans:
        scan.problems.sort()  # threads have added them
    return scans


class _Request(NamedTuple):
    persona: Persona
    namespaces: Sequence[str]
    pairs: Sequence[Pair]


def _review_cluster(requests: Sequence[_Request], telling: Sequence[Pair]) -> list[Scan]:
    """Decides the requests for one cluster. Each new doubt starts again, with reviews for what was computed."""
    # The linter imports this module, and starts no thread.
    from concurrent.futures import ThreadPoolExecutor

    authorizers = Authorizers.of(requests[0].persona.cluster)
    while True:
        doubts = set(authorizers.doubts)
        scans = _new_scans(requests, doubts)
        with ThreadPoolExecutor(THREADS) as pool:
            _decide(pool, authorizers, scans, () if ALLOWS_MORE in doubts else telling)

        if doubts == authorizers.doubts:
            return list(scans)


def _new_scans(requests: Sequence[_Request], doubts: set[Hashable]) -> Questions:
    """Returns an empty scan for each persona and group of namespaces, with the pairs that it must decide."""
    scans = {}
    for persona, namespaces, pairs in requests:
        groups = [namespaces]
        if ALLOWS_MORE in doubts or persona.identity in doubts:
            # The bindings do not explain the server's decisions, so no namespace stands for another.
            groups = [[namespace] for namespace in namespaces]

        for group in groups:
            scans[Scan(persona, group[0], decided=len(pairs), spaces=group)] = pairs
    return scans


def _decide(
    pool: Executor, authorizers: Authorizers, scans: Questions, telling: Sequence[Pair]
) -> None:
    """Fills in the allowed pairs of each scan: from its rules if they explain everything, or else by reviews."""
    scope_counts = Counter(scan.persona for scan in scans)
    rule_lists = _read_rules(pool, scans)
    plans: dict[Hashable, tuple[list[Pair], list[Pair]]] = {}
    denied: dict[Scan, list[Pair]] = {}
    for turn, (scan, pairs) in enumerate(scans.items()):
        rules, complete = rule_lists[scan] or ([], False)
        if complete and ALLOWS_MORE not in authorizers.doubts:
            scan.groups = frozenset().union(*(rule.groups for rule in rules))
            scan.computed = authorizers.only_rbac

        # Most personas have the same rules.
        key = tuple(rules), id(pairs)
        if key not in plans:
            matched, unmatched = plan(pairs, rules, turn)
            unmatched = [pair for pair in unmatched if not pair.name or pair not in matched]
            plans[key] = matched, unmatched

        matched, unmatched = plans[key]
        if scan.computed:
            scan.allowed = [(pair, "") for pair in matched]  # trace_bindings adds the reasons
            denied[scan] = unmatched
        elif telling:
            scopes = scope_counts[scan.persona]
            # The scans of a persona share the pairs among them, so that each is reviewed once.
            own_share = pairs[turn % scopes :: scopes]
            scan.decided = _decide_by_reviews(pool, scan, [*telling, *own_share, *matched])
        else:
            _decide_by_reviews(pool, scan, [*pairs, *matched])

    trace_bindings(list(scans))
    confirm(partial(_review, pool), authorizers, denied)


def _read_rules(
    pool: Executor, scans: Iterable[Scan]
) -> dict[Scan, tuple[list[Rule], bool] | None]:
    """Returns `rules_of` each scan. The scans of one identity are read one after the other."""

    def read(group: list[Scan]) -> dict[Scan, tuple[list[Rule], bool] | None]:
        return {scan: rules_of(scan) for scan in group}

    by_identity = grouped((scan.persona.identity, scan) for scan in scans)
    rule_lists = {}
    for part in pool.map(read, by_identity.values()):
        rule_lists.update(part)
    return rule_lists


def _decide_by_reviews(pool: Executor, scan: Scan, pairs: Iterable[Pair]) -> int:
    """Reviews each pair once, and returns their number."""
    unique = list(dict.fromkeys(pairs))
    reasons = _review(pool, [(scan, scan.namespace, pair) for pair in unique])
    scan.allowed = [(pair, reason) for pair, reason in zip(unique, reasons, strict=True) if reason]
    return len(unique)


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
        cluster_rules = rbac[id(scan.persona.cluster)]
        by_reason = cluster_rules.by_reason(*scan.persona.identity, scan.namespace)
        for reason, listed in by_reason.items():
            rules = [Rule.of(rule) for rule in listed]
            for pair, _ in scan.allowed:
                if allows(rules, pair):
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


def _review(pool: Executor, questions: Sequence[Review]) -> list[str | None]:
    """Returns the reason for each allowed pair, "" for a denied one, and None after an error."""

    def ask(question: Review) -> str | None:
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


def with_next_tenant(tenants: Sequence[Tenant]) -> Iterator[tuple[Tenant, Tenant]]:
    """Pairs each tenant with the next, and the last with the first. A single tenant is paired with itself."""
    return zip(tenants, [*tenants[1:], tenants[0]], strict=True)


def pairs_of_tenants(tenants: Sequence[Any]) -> Iterator[tuple[Any, Any]]:
    """Returns every ordered pair of two different tenants."""
    return permutations(tenants, 2)
