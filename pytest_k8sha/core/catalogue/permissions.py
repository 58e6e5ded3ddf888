"""The permissions that the checks need on an existing cluster, from which `k8sha rbac` generates a ClusterRole.

A resource is written as ``NAME.GROUP``, such as ``deployments.apps``. A check reads `EVERY_RUN`, its own ``reads``,
and what `FIXTURES` lists for its fixtures. The role allows what the read-only checks of the chosen suites read.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from pytest_k8sha.core.catalogue.check_index import installed_checks
from pytest_k8sha.core.catalogue.declaration import SUITES, CheckSpec
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.registry import ReadRule, systems

NAME = "k8sha-observe"
FIRST_LOOK = "k8sha-first-look"
EVERY = " ".join(SUITES.values())
READING = ("get", "list", "watch")
LISTING = ("list", "watch")
"""The verbs for an API group that no check knows. On ``*``, ``get`` includes every subresource, and in an aggregated
API that can be a proxy to another cluster or the console of a virtual machine."""


def of_group(names: str, group: str = "") -> tuple[str, ...]:
    """Returns several resources of one API group in the form that ``@check(reads=…)`` takes."""
    suffix = f".{group}" if group else ""
    return tuple(name + suffix for name in names.split())


EVERY_RUN = (
    *of_group(
        "configmaps events limitranges namespaces nodes persistentvolumeclaims pods resourcequotas services"
    ),
    *of_group("clusterrolebindings clusterroles rolebindings roles", "rbac.authorization.k8s.io"),
    *of_group("daemonsets deployments statefulsets", "apps"),
    *of_group("nodes pods", "metrics.k8s.io"),
    "endpointslices.discovery.k8s.io",
    "networkpolicies.networking.k8s.io",
)
"""What every run reads, also for the diagnosis of a failed check."""
WORKLOADS = (
    *of_group("daemonsets deployments replicasets statefulsets", "apps"),
    *of_group("persistentvolumes replicationcontrollers"),
    "customresourcedefinitions.apiextensions.k8s.io",
    "horizontalpodautoscalers.autoscaling",
    "ingresses.networking.k8s.io",
    "poddisruptionbudgets.policy",
)
"""What the inventory of a cluster reads."""
ROUTES = (
    *of_group("ingressclasses ingresses", "networking.k8s.io"),
    *of_group("gatewayclasses gateways listenersets referencegrants", "gateway.networking.k8s.io"),
    *of_group("grpcroutes httproutes tcproutes tlsroutes udproutes", "gateway.networking.k8s.io"),
)
VALIDATION = of_group(
    "validatingadmissionpolicies validatingadmissionpolicybindings validatingwebhookconfigurations",
    "admissionregistration.k8s.io",
)
_NEW_PODS = (
    *WORKLOADS,
    *VALIDATION,
    *of_group(
        "mutatingadmissionpolicies mutatingadmissionpolicybindings mutatingwebhookconfigurations",
        "admissionregistration.k8s.io",
    ),
    *of_group("cronjobs jobs", "batch"),
    *of_group(
        "deviceclasses resourceclaims resourceclaimtemplates resourceslices", "resource.k8s.io"
    ),
    *of_group(
        "csidrivers csinodes csistoragecapacities storageclasses volumeattachments",
        "storage.k8s.io",
    ),
    "priorityclasses.scheduling.k8s.io",
    "runtimeclasses.node.k8s.io",
    "serviceaccounts",
)
_COPY = (
    *_NEW_PODS,
    *ROUTES,
    *of_group("flowschemas prioritylevelconfigurations", "flowcontrol.apiserver.k8s.io"),
    "apiservices.apiregistration.k8s.io",
    "controllerrevisions.apps",
    "servicecidrs.networking.k8s.io",
)
_BACKED_UP_GROUPS = (
    "admissionregistration.k8s.io apiextensions.k8s.io apiregistration.k8s.io apps autoscaling batch "
    "certificates.k8s.io coordination.k8s.io discovery.k8s.io events.k8s.io flowcontrol.apiserver.k8s.io "
    "networking.k8s.io node.k8s.io policy rbac.authorization.k8s.io resource.k8s.io scheduling.k8s.io storage.k8s.io"
)
FIXTURES = {
    "inventory": WORKLOADS,
    "restarts": _NEW_PODS,
    "rehearsal": _COPY,
    "sweep": _COPY,
    "upgrade": _COPY,
    "tenants": ("serviceaccounts", "tenants.multitenancy.example.com"),
    "fleet_overview": (*of_group("daemonsets deployments", "apps"), "leases.coordination.k8s.io"),
    "manifest_backup": (
        *of_group(
            "endpoints persistentvolumes podtemplates replicationcontrollers secrets serviceaccounts"
        ),
        *(f"*.{group}" for group in _BACKED_UP_GROUPS.split()),
    ),
}
"""What the fixtures of read-only checks read."""

IMPERSONATED = ("users", "groups", "serviceaccounts")


def reads_of(spec: CheckSpec) -> set[str]:
    """Returns what a check reads: its ``reads``, the kinds that it requires, and the resources of its fixtures."""
    resources = {*EVERY_RUN, *spec.reads}
    for need in spec.requires:
        if need.startswith("kind:"):
            resources.add(need.removeprefix("kind:"))
    for fixture in spec.fixtures:
        resources.update(FIXTURES.get(fixture, ()))
    return resources


def _read_rules() -> Iterator[ReadRule]:
    """Yields what the read-only checks and the installed systems read. A rule for a group that a cluster does not serve
    has no effect."""
    read_only = (spec for spec in installed_checks().values() if spec.impact is Impact.OBSERVE)
    names = {(spec.suite, name) for spec in read_only for name in reads_of(spec)}
    for suite, name in names:
        resource, _, group = name.partition(".")
        yield ReadRule(group, [resource], [suite])

    for system in systems():
        yield from system.reads


def readable(suites: Collection[str]) -> dict[str, list[str]]:
    """Returns the resources that the suites read, by API group. ``*`` means all resources of the group."""
    resources: dict[str, set[str]] = {}
    for rule in _read_rules():
        if set(rule.suites) & set(suites):
            resources.setdefault(rule.api_group, set()).update(rule.resources)

    by_group = {}
    for group, names in sorted(resources.items()):
        by_group[group] = ["*"] if "*" in names else sorted(names)
    return by_group


def rules(
    suites: Collection[str],
    identities: Mapping[str, Collection[str]] | None = None,
    further_groups: Collection[str] = (),
    *,
    secrets: bool | None = None,
    impersonate_anyone: bool = False,
) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields the rules of the role with their comments. ``identities`` are the names that may be impersonated, by the
    resources of `IMPERSONATED`. All kinds of ``further_groups`` can be listed. ``secrets``
    grants or withholds Secrets; None grants them if one of the suites reads them."""
    # The groups that are read whole only to compare a backup. They share one rule, with a comment.
    backed_up = {
        rule.api_group
        for rule in _read_rules()
        if ([*rule.resources], [*rule.suites]) == (["*"], ["restore"])
    }
    wildcard_groups = []
    by_group = readable(suites)
    # Secrets get a rule of their own, so that a reviewer sees it and a user can omit it.
    if "secrets" in by_group.get("", ()):
        by_group[""].remove("secrets")
        secrets = secrets is not False

    for group, resources in by_group.items():
        if resources == ["*"] and group in backed_up:
            wildcard_groups.append(group)
        else:
            yield "", _rule([group], resources, READING)

    if secrets:
        yield (
            "lets its holder read every Secret: `--no-secrets` omits it",
            _rule([""], ["secrets"], READING),
        )

    if wildcard_groups:
        comment = "a backup is compared with the objects of every kind; custom resources: `k8sha rbac --api-group NAME`"
        yield comment, _rule(wildcard_groups, ["*"], READING)

    further = sorted({group for group in further_groups if by_group.get(group) != ["*"]})
    if further:
        yield "the API groups of custom resources", _rule(further, ["*"], LISTING)
    if "tenancy" in suites:
        review = _rule(["authorization.k8s.io"], ["subjectaccessreviews"], ["create"])
        yield "access reviews; the API server stores none of them", review
        if impersonate_anyone:
            comment = "lets its holder act as any user, including an administrator"
            yield comment, _rule([""], IMPERSONATED, ["impersonate"])
        elif identities:
            yield from _impersonation(identities)

    paths = ["/metrics", "/livez", "/livez/*", "/readyz", "/readyz/*"]
    yield "the health of the API server", {"nonResourceURLs": paths, "verbs": ["get"]}


def _impersonation(
    identities: Mapping[str, Collection[str]],
) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields the rules that let the tenancy checks act as the tenants' users, each with its comment."""
    for resource in IMPERSONATED:
        names = identities.get(resource)
        if names:
            rule = _rule([""], [resource], ["impersonate"])
            yield f"the {resource} that the mapping names", {**rule, "resourceNames": sorted(names)}


def cluster_role(name: str, labelled_rules: Iterable[tuple[str, dict[str, Any]]]) -> dict[str, Any]:
    """Returns a ClusterRole with the rules that `rules` yields, without their comments."""
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": {"name": name},
        "rules": [rule for _, rule in labelled_rules],
    }


def as_yaml(name: str, labelled_rules: Iterable[tuple[str, dict[str, Any]]]) -> str:
    """Returns the ClusterRole as a manifest with its comments."""
    from pytest_k8sha.core import yaml_io

    def dumped(value: Any) -> str:
        return yaml_io.dump(value, default_flow_style=None, width=110)

    # The YAML library writes no comments, so each rule is dumped alone, below its comment.
    head = {**cluster_role(name, ()), "rules": None}
    text = dumped(head).replace("rules: null", "rules:")
    for comment, rule in labelled_rules:
        text += (f"# {comment}\n" if comment else "") + dumped([rule])
    return text


def _rule(
    groups: Collection[str], resources: Collection[str], verbs: Collection[str]
) -> dict[str, Any]:
    return {"apiGroups": [*groups], "resources": [*resources], "verbs": [*verbs]}
