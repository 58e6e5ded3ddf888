"""Decides the access matrix: whether a persona may use each verb of each resource and subresource.

A cluster has about 600 such pairs, and each persona is checked against each neighbour. Where RBAC is the only
authorizer, the decisions are computed from the persona's rules, and `access_sample` confirms them. With any other
authorizer, and after a review that allows more than the rules, all pairs are reviewed, plus the objects that the rules
name.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.rbac.access_sample import confirm, plan
from pytest_k8sha.models.rbac.access_scan import (
    Questions,
    Scan,
    rules_of,
    send_reviews,
    trace_bindings,
)
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.authorizers import ALLOWS_MORE, Authorizers

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.models.tenants.tenant import Persona

    Question = tuple[Persona, Sequence[str], Sequence[Pair]]
    """A persona, namespaces in which it has the same bindings, and the pairs to decide. ``""`` is the cluster scope."""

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


def scan(cluster: ConnectedCluster, scopes: Iterable[tuple[Persona, Sequence[str]]]) -> list[Scan]:
    """Like `review_access`, for all pairs that the server offers.

    The cluster scope gets only the cluster-scoped resources, because a cluster-wide permission on a namespaced resource
    shows up in the neighbour's namespace.
    """
    namespaced = served_pairs(cluster.kinds, namespaced=True)
    cluster_scoped = served_pairs(cluster.kinds, namespaced=False)
    scans = review_access(
        (persona, spaces, namespaced if any(spaces) else cluster_scoped)
        for persona, spaces in scopes
    )

    discovery = cluster.client.discovery
    # This includes versions cached before their API server became unavailable.
    known_versions = {kind.api_version for kind in discovery.kinds}
    for version, why in discovery.unavailable.items():
        if version not in known_versions:
            for each in scans:
                each.note_undiscovered(version.partition("/")[0], why)
    return scans


def review_access(questions: Iterable[Question], telling: Sequence[Pair] = ()) -> list[Scan]:
    """Answers questions about one cluster with the fewest reviews that prove the result.

    If the server does not list every rule, as on managed clusters, the ``telling`` pairs (default: all) are reviewed in
    every namespace, and each other pair in one of the persona's namespaces.
    """
    questions = list(questions)
    if not questions:
        return []

    persona, _, _ = questions[0]
    authorizers = Authorizers.of(persona.cluster)
    while True:
        doubts = set(authorizers.doubts)
        scans = _new_scans(questions, doubts)
        with ThreadPoolExecutor(THREADS) as pool:
            _decide(pool, authorizers, scans, () if ALLOWS_MORE in doubts else telling)

        # After a new doubt, what was computed must be reviewed.
        if doubts == authorizers.doubts:
            return list(scans)


def _new_scans(questions: Sequence[Question], doubts: set[Hashable]) -> Questions:
    """Returns an empty scan for each question, with the pairs that it must decide."""
    scans = {}
    for persona, namespaces, pairs in questions:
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
    _read_rules(pool, authorizers, scans)
    scan_counts = Counter(scan.persona for scan in scans)

    plans = {}
    denied = {}
    for turn, (scan, pairs) in enumerate(scans.items()):
        # Most scans have the same rules and the same list of pairs, which is too long to hash.
        key = tuple(scan.rules), id(pairs)
        if key not in plans:
            plans[key] = plan(pairs, scan.rules, turn)
        matched, unmatched = plans[key]

        if scan.computed:
            scan.allowed = [(pair, "") for pair in matched]  # trace_bindings adds the reasons
            denied[scan] = unmatched
        elif telling:
            # The scans of a persona share the pairs among them, so that each is reviewed once.
            count = scan_counts[scan.persona]
            own_share = pairs[turn % count :: count]
            _review_each(pool, scan, [*telling, *own_share, *matched])
            scan.decided = scan.asked
        else:
            _review_each(pool, scan, [*pairs, *matched])

    trace_bindings(list(scans))
    confirm(pool, authorizers, denied)


def _read_rules(pool: Executor, authorizers: Authorizers, scans: Iterable[Scan]) -> None:
    """Fills in the rules of each scan, and whether they explain all of its decisions."""

    def read(of_one_identity: list[Scan]) -> None:
        for scan in of_one_identity:
            scan.rules, is_complete = rules_of(scan) or ([], False)
            scan.has_all_rules = is_complete and ALLOWS_MORE not in authorizers.doubts

    # One thread for each identity, whose first response decides how its other rules are read.
    by_identity = grouped((scan.persona.identity, scan) for scan in scans)
    list(pool.map(read, by_identity.values()))

    for scan in scans:
        scan.computed = scan.has_all_rules and authorizers.only_rbac


def _review_each(pool: Executor, scan: Scan, pairs: Iterable[Pair]) -> None:
    unique = list(dict.fromkeys(pairs))
    reasons = send_reviews(pool, [(scan, scan.namespace, pair) for pair in unique])
    scan.allowed = [(pair, reason) for pair, reason in zip(unique, reasons, strict=True) if reason]
