"""The rules for Karmada's propagation, override and taint policies."""

from collections.abc import Iterator

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.for_systems.federation import (
    BAD_DIVISION,
    BAD_OVERRIDE,
    NO_FAILOVER,
    NOT_PLACED,
    REJECTED,
)

POLICY = "policy.karmada.io"
PROPAGATION = ("PropagationPolicy", "ClusterPropagationPolicy")


def named_clusters(policy: Object) -> set[str] | None:
    """Returns the only clusters that a policy can select; None if it does not limit them by name."""
    placement = value_at(policy, "spec.placement") or {}
    affinities = placement.get("clusterAffinities") or [placement.get("clusterAffinity") or {}]
    terms = list(affinities)
    for affinity in affinities:
        terms.extend(affinity.get("overflowAffinities") or [])

    if not all(term.get("clusterNames") for term in terms):
        return None

    names: set[str] = set()
    for term in terms:
        excluded = term.get("exclude") or []
        names.update(name for name in term["clusterNames"] if name not in excluded)
    return names


def is_divided(policy: Object) -> bool:
    """Whether a policy divides the replicas among its clusters. Without replicaScheduling, each cluster runs them
    all."""
    scheduling = value_at(policy, "spec.placement.replicaScheduling")
    if scheduling is None:
        return False
    return bool(scheduling.get("replicaSchedulingType", "Divided") == "Divided")


@lint_rule(
    NOT_PLACED, BAD_DIVISION, NO_FAILOVER, REJECTED, kinds=[(POLICY, kind) for kind in PROPAGATION]
)
def propagation(policy: Object, _: Scope) -> Iterator[Finding]:
    """Yields the mistakes of a propagation policy: what the webhook rejects, and what prevents placement or
    failover."""
    at = FieldPath(policy, ("spec", "placement"))
    names = named_clusters(policy)
    yield from _rejected(policy)

    constraints = value_at(policy, "spec.placement.spreadConstraints") or []
    # Each group, such as a region or a zone, needs at least one cluster.
    minimums = [c.get("minGroups", 1) for c in constraints if not c.get("spreadByLabel")]
    needed = max(minimums, default=1)
    if names is not None and len(names) < needed:
        message = (
            f"it needs at least {needed} of the clusters, and its affinity allows {len(names)}"
        )
        yield NOT_PLACED.failed(
            "too-few-clusters", at, message, "name more clusters, or lower minGroups"
        )
    elif names is not None and len(names) == needed and value_at(policy, "spec.failover"):
        message = f"it sets spec.failover, but needs every cluster that it allows: {', '.join(sorted(names))}"
        yield NO_FAILOVER.failed(
            "no-spare-cluster", at, message, "add another cluster to clusterNames"
        )

    for index, toleration in enumerate(value_at(policy, "spec.placement.clusterTolerations") or []):
        covers_all = toleration.get("operator") == "Exists" and not toleration.get("key")
        evicts = toleration.get("effect", "NoExecute") == "NoExecute"
        is_endless = evicts and "tolerationSeconds" not in toleration
        if covers_all and is_endless and value_at(policy, "spec.failover.cluster") is not None:
            message = "it sets spec.failover.cluster, but tolerates every NoExecute taint without a time limit"
            remedy = "remove the toleration"
            yield NO_FAILOVER.failed(
                "tolerates-loss", at / "clusterTolerations" / index, message, remedy
            )

    yield from _weights(policy, names, at / "replicaScheduling" / "weightPreference")


@lint_rule(NOT_PLACED, kinds=[(POLICY, "PropagationPolicy"), (POLICY, "OverridePolicy")])
def other_namespaces(policy: Object, _: Scope) -> Iterator[Finding]:
    """Reports a selector for another namespace. A namespaced policy matches only the objects of its own."""
    own = policy["metadata"]["namespace"]
    for index, selector in enumerate(value_at(policy, "spec.resourceSelectors") or []):
        other = selector.get("namespace") or own
        if other == own or "$" in other + own:
            continue

        at = FieldPath(policy, ("spec", "resourceSelectors", index, "namespace"))
        message = (
            f"it selects objects in {other}, but applies only to those of its own namespace, {own}"
        )
        remedy = f"put this selector into a {policy['kind']} in {other}, or into a Cluster{policy['kind']}"
        # ``default`` may stand for a namespace that is chosen later.
        yield NOT_PLACED.failed(
            f"other-namespace:{other}", at, message, remedy, "warning" if own == "default" else None
        )


def _rejected(policy: Object) -> Iterator[Finding]:
    """Yields what the schema allows and the webhook does not."""

    def rejection(code: str, field: str, reason: str, remedy: str) -> Finding:
        at = FieldPath(policy, ("spec", *field.split(".")))
        return REJECTED.failed(code, at, f"the webhook rejects it: {reason}", remedy)

    spec = policy["spec"]
    placement = value_at(policy, "spec.placement") or {}
    if "clusterAffinity" in placement and "clusterAffinities" in placement:
        reason = "it has clusterAffinity and clusterAffinities"
        yield rejection("two-affinities", "placement", reason, "remove one of them")

    if value_at(spec, "failover.application") is not None and not spec.get("propagateDeps"):
        reason = "failover.application needs the dependencies of the workload"
        remedy = "set spec.propagateDeps: true"
        yield rejection("no-dependencies", "failover.application", reason, remedy)

    constraints = placement.get("spreadConstraints") or []
    fields = {c.get("spreadByField", "cluster") for c in constraints if not c.get("spreadByLabel")}
    if fields and "cluster" not in fields:
        reason = f"it spreads by {', '.join(sorted(fields))} without a constraint for clusters"
        remedy = "add a constraint with spreadByField: cluster"
        yield rejection("no-cluster-constraint", "placement.spreadConstraints", reason, remedy)

    if any(0 < c.get("maxGroups", 0) < c.get("minGroups", 0) for c in constraints):
        reason = "maxGroups is below minGroups"
        remedy = "raise maxGroups, or lower minGroups"
        yield rejection("groups-inverted", "placement.spreadConstraints", reason, remedy)


def _weights(policy: Object, names: set[str] | None, at: FieldPath) -> Iterator[Finding]:
    """Yields the static weights that Karmada ignores. ``names`` is the result of `named_clusters`."""
    scheduling = value_at(policy, "spec.placement.replicaScheduling") or {}
    weights = value_at(scheduling, "weightPreference.staticWeightList") or []
    is_aggregated = scheduling.get("replicaDivisionPreference") == "Aggregated"
    if weights and (is_aggregated or not is_divided(policy)):
        mode = "Aggregated" if is_divided(policy) else "Duplicated"
        remedy = "set replicaSchedulingType: Divided and replicaDivisionPreference: Weighted, or remove the weights"
        message = f"Karmada ignores the weights of a {mode} placement"
        yield BAD_DIVISION.failed("weights-ignored", at, message, remedy, "warning")
    elif weights and value_at(scheduling, "weightPreference.dynamicWeight"):
        message = "Karmada ignores staticWeightList, because dynamicWeight is set"
        yield BAD_DIVISION.failed("weights-ignored", at, message, "remove one of them", "warning")
    elif names is not None:
        weighted: set[str] = set()
        for weight in weights:
            weighted.update(value_at(weight, "targetCluster.clusterNames") or [])

        stray = ", ".join(sorted(weighted - names))
        if stray:
            message = f"it has a weight for {stray}, which its affinity does not select"
            remedy = "add the cluster to the affinity, or correct its name"
            yield BAD_DIVISION.failed("weight-not-placed", at, message, remedy, "warning")


def _propagated_by(override: Object, scope: Scope) -> list[Object]:
    """Returns the policies that propagate the objects of an OverridePolicy, if both select all of them by name."""

    def selected(policy: Object) -> set[tuple[str, str]]:
        selectors = value_at(policy, "spec.resourceSelectors") or []
        return {(selector["kind"], selector.get("name", "")) for selector in selectors}

    namespace = override["metadata"].get("namespace", "")
    policies = scope.by_name(POLICY, "PropagationPolicy", namespace).values()
    objects = selected(override)
    is_exact = override["kind"] == "OverridePolicy" and objects and all(name for _, name in objects)
    if not is_exact:
        return []

    return [policy for policy in policies if objects <= selected(policy)]


@lint_rule(
    BAD_OVERRIDE,
    NO_FAILOVER,
    REJECTED,
    kinds=[(POLICY, "OverridePolicy"), (POLICY, "ClusterOverridePolicy")],
)
def override(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes of an override policy, alone and against the policy that propagates its objects."""
    spec = policy["spec"]
    at = FieldPath(policy, ("spec", "overrideRules"))
    if spec.get("overrideRules") and (spec.get("targetCluster") or spec.get("overriders")):
        message = (
            "the webhook rejects it: it has overrideRules, and also targetCluster or overriders"
        )
        yield REJECTED.failed(
            "two-override-forms", at, message, "move them into an item of overrideRules"
        )

    sources = _propagated_by(policy, scope)
    if len(sources) != 1:
        return  # which policy propagates the objects is not known

    for index, rule in enumerate(spec.get("overrideRules") or []):
        source = name_of(sources[0])
        names = named_clusters(sources[0])
        targets = set(value_at(rule, "targetCluster.clusterNames") or [])
        steps = value_at(rule, "overriders.plaintext") or []
        if names is not None and targets and not targets & names:
            message = (
                f"it overrides {', '.join(sorted(targets))}, but the PropagationPolicy {source} selects only "
                f"{', '.join(sorted(names))}"
            )
            remedy = "correct the name of the cluster"
            yield BAD_OVERRIDE.failed("cluster-not-placed", at / index, message, remedy, "warning")
        elif is_divided(sources[0]) and any(step["path"] == "/spec/replicas" for step in steps):
            message = (
                f"it fixes the replicas that the PropagationPolicy {source} divides, so that cluster takes no further "
                "replicas when another is lost"
            )
            remedy = "remove the override, and use weights"
            yield NO_FAILOVER.failed("replicas-overridden", at / index, message, remedy, "warning")


@lint_rule(NO_FAILOVER, kinds=[(POLICY, "ClusterTaintPolicy")])
def taints(policy: Object, _: Scope) -> Iterator[Finding]:
    """Reports a ClusterTaintPolicy that never adds its taint, or never removes it."""
    spec = policy["spec"]
    at = FieldPath(policy, ("spec",))
    if not spec.get("addOnConditions"):
        message = "it has no addOnConditions, so it never taints a cluster"
        remedy = (
            "add addOnConditions: [{conditionType: Ready, operator: NotIn, statusValues: ['True']}]"
        )
        yield NO_FAILOVER.failed("never-taints", at, message, remedy, "warning")
    elif not spec.get("removeOnConditions"):
        message = "it has no removeOnConditions, so a cluster stays tainted after it has recovered"
        remedy = (
            "add removeOnConditions: [{conditionType: Ready, operator: In, statusValues: ['True']}]"
        )
        yield NO_FAILOVER.failed("taint-stays", at, message, remedy, "warning")


LINT_RULES = [LintRules.of(__name__)]
RULES = LINT_RULES[0].objects
