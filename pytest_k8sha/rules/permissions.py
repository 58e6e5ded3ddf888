"""The permissions that the checks need on an existing cluster, from which `k8sha rbac` generates a ClusterRole."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.registry import ReadRule, systems
from pytest_k8sha.rules.catalogue import SUITES

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

NAME = "k8sha-observe"
EVERY = " ".join(SUITES.values())
READING = ("get", "list", "watch")

READS = (
    # Read by every run, and by the diagnosis of a failed check.
    ("", "configmaps events limitranges namespaces nodes persistentvolumeclaims pods resourcequotas services", EVERY),
    ("discovery.k8s.io", "endpointslices", EVERY),
    ("metrics.k8s.io", "nodes pods", EVERY),
    ("networking.k8s.io", "networkpolicies", EVERY),
    ("rbac.authorization.k8s.io", "clusterrolebindings clusterroles rolebindings roles", EVERY),
    ("", "persistentvolumes", "tenancy availability"),
    ("", "serviceaccounts", "tenancy"),
    ("", "secrets", "tenancy availability restore"),
    # Objects whose visibility to tenants is checked.
    ("apiextensions.k8s.io", "customresourcedefinitions", "tenancy availability"),
    ("certificates.k8s.io", "clustertrustbundles", "tenancy"),
    ("coordination.k8s.io", "leases", "tenancy availability failover"),
    ("events.k8s.io", "events", "tenancy"),
    (
        "gateway.networking.k8s.io",
        "gatewayclasses gateways grpcroutes httproutes listenersets referencegrants tcproutes tlsroutes udproutes",
        "tenancy availability",
    ),
    ("networking.k8s.io", "ingressclasses ingresses", "tenancy availability failover"),
    ("node.k8s.io", "runtimeclasses", "tenancy"),
    ("scheduling.k8s.io", "priorityclasses", "tenancy"),
    ("storage.k8s.io", "storageclasses volumeattachments", "tenancy"),
    # Policies that isolate tenants.
    (
        "admissionregistration.k8s.io",
        "validatingadmissionpolicies validatingadmissionpolicybindings validatingwebhookconfigurations",
        "tenancy",
    ),
    ("flowcontrol.apiserver.k8s.io", "flowschemas prioritylevelconfigurations", "tenancy"),
    ("multitenancy.example.com", "tenants", "tenancy"),
    ("policy.networking.k8s.io", "adminnetworkpolicies baselineadminnetworkpolicies clusternetworkpolicies", "tenancy"),
    # Workloads, and what protects them.
    ("admissionregistration.k8s.io", "mutatingwebhookconfigurations validatingwebhookconfigurations", "availability"),
    ("apps", "daemonsets deployments replicasets statefulsets", "availability failover"),
    ("autoscaling", "horizontalpodautoscalers", "availability"),
    ("policy", "poddisruptionbudgets", "availability failover"),
    ("", "replicationcontrollers", "availability"),
    # What a new pod needs, and what a twin copies.
    ("", "serviceaccounts", "availability"),
    (
        "admissionregistration.k8s.io",
        (
            "mutatingadmissionpolicies mutatingadmissionpolicybindings validatingadmissionpolicies "
            "validatingadmissionpolicybindings"
        ),
        "availability",
    ),
    ("apiregistration.k8s.io", "apiservices", "availability"),
    ("apps", "controllerrevisions", "availability"),
    ("batch", "cronjobs jobs", "availability"),
    ("flowcontrol.apiserver.k8s.io", "flowschemas prioritylevelconfigurations", "availability"),
    ("networking.k8s.io", "servicecidrs", "availability"),
    ("node.k8s.io", "runtimeclasses", "availability"),
    ("resource.k8s.io", "deviceclasses resourceclaims resourceclaimtemplates resourceslices", "availability"),
    ("scheduling.k8s.io", "priorityclasses", "availability"),
    ("storage.k8s.io", "csidrivers csinodes csistoragecapacities storageclasses volumeattachments", "availability"),
    # Workloads that several clusters share.
    ("batch", "cronjobs jobs", "failover"),
    ("networking.k8s.io", "servicecidrs", "failover"),
    # A backup is compared with the objects of every kind.
    ("", "endpoints persistentvolumes podtemplates replicationcontrollers serviceaccounts", "restore"),
    *(
        (group, "*", "restore")
        for group in (
            "admissionregistration.k8s.io",
            "apiextensions.k8s.io",
            "apiregistration.k8s.io",
            "apps",
            "autoscaling",
            "batch",
            "certificates.k8s.io",
            "coordination.k8s.io",
            "discovery.k8s.io",
            "events.k8s.io",
            "flowcontrol.apiserver.k8s.io",
            "networking.k8s.io",
            "node.k8s.io",
            "policy",
            "rbac.authorization.k8s.io",
            "resource.k8s.io",
            "scheduling.k8s.io",
            "storage.k8s.io",
        )
    ),
)
"""API group, resources and suites: what the checks of a suite read at the impact *observe*. A rule for a group that a
cluster does not serve has no effect."""

IMPERSONATED = ("users", "groups", "serviceaccounts")


def _read_rules() -> list[ReadRule]:
    """Returns the rules of `READS` and of the installed systems."""
    core = (ReadRule(group, resources.split(), suites.split()) for group, resources, suites in READS)
    return [*core, *(rule for system in systems() for rule in system.reads)]


def readable(suites: Collection[str]) -> dict[str, list[str]]:
    """Returns the resources that the suites read, by API group. ``*`` means all resources of the group."""
    resources: dict[str, set[str]] = {}
    for rule in _read_rules():
        if set(rule.suites) & set(suites):
            resources.setdefault(rule.api_group, set()).update(rule.resources)
    return {group: ["*"] if "*" in resources[group] else sorted(resources[group]) for group in sorted(resources)}


def rules(
    suites: Collection[str],
    identities: Mapping[str, Collection[str]] | None = None,
    further_groups: Collection[str] = (),
    *,
    secrets: bool | None = None,
) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields the rules of the role with their comments. ``identities`` are the names that may be impersonated, by the
    resources of `IMPERSONATED`; None allows any name. All kinds of ``further_groups`` are readable. ``secrets``
    grants or withholds Secrets; None grants them if one of the suites reads them."""
    backed_up = {
        rule.api_group for rule in _read_rules() if ([*rule.resources], [*rule.suites]) == (["*"], ["restore"])
    }
    wildcard_groups, by_group = [], readable(suites)
    if "secrets" in by_group.get("", ()):
        by_group[""].remove("secrets")
        secrets = secrets is not False
    for group, resources in by_group.items():
        if resources == ["*"] and group in backed_up:
            wildcard_groups.append(group)
        elif group not in further_groups:
            yield "", _rule([group], resources, READING)
    if secrets:
        yield "lets its holder read every Secret: `--no-secrets` omits it", _rule([""], ["secrets"], READING)
    if wildcard_groups:
        comment = "a backup is compared with the objects of every kind; custom resources: `k8sha rbac --api-group NAME`"
        yield comment, _rule(wildcard_groups, ["*"], READING)
    if further := sorted({*further_groups} - {*wildcard_groups}):
        yield "the API groups of custom resources", _rule(further, ["*"], READING)
    if "tenancy" in suites:
        review = _rule(["authorization.k8s.io"], ["subjectaccessreviews"], ["create"])
        yield "access reviews; the API server stores none of them", review
        yield from _impersonation(identities)
    paths = ["/metrics", "/livez", "/livez/*", "/readyz", "/readyz/*"]
    yield "the health of the API server", {"nonResourceURLs": paths, "verbs": ["get"]}


def _impersonation(identities: Mapping[str, Collection[str]] | None) -> Iterator[tuple[str, dict[str, Any]]]:
    if identities is None:
        comment = "lets its holder act as any user: `k8sha rbac --tenants FILE` limits it to the users of a mapping"
        yield comment, _rule([""], IMPERSONATED, ["impersonate"])
        return
    for resource in IMPERSONATED:
        if names := identities.get(resource):
            rule = _rule([""], [resource], ["impersonate"])
            yield f"the {resource} that the mapping names", {**rule, "resourceNames": sorted(names)}


def cluster_role(name: str, labelled_rules: Iterable[tuple[str, dict[str, Any]]]) -> dict[str, Any]:
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": {"name": name},
        "rules": [rule for _, rule in labelled_rules],
    }


def as_yaml(name: str, labelled_rules: Iterable[tuple[str, dict[str, Any]]]) -> str:
    """Returns the ClusterRole as a manifest with its comments."""
    import yaml

    def dumped(value: Any) -> str:
        return str(yaml.safe_dump(value, sort_keys=False, default_flow_style=None, width=110))

    head = {**cluster_role(name, ()), "rules": None}
    text = dumped(head).replace("rules: null", "rules:")
    for comment, rule in labelled_rules:
        text += (f"# {comment}\n" if comment else "") + dumped([rule])
    return text


def _rule(groups: Collection[str], resources: Collection[str], verbs: Collection[str]) -> dict[str, Any]:
    return {"apiGroups": [*groups], "resources": [*resources], "verbs": [*verbs]}
