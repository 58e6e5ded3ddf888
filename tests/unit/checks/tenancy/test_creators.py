"""Which programs make Pod Security and quotas a decision, because they create objects that do not exist yet."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.tenancy.fixes import creators, pod_security, quotas
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.errors import ApiError

GROUP = "db.example.com"
KINDS = [
    Kind(GROUP, "v1", "Database", "databases", namespaced=True, verbs=frozenset()),
    Kind(GROUP, "v1", "Monitor", "monitors", namespaced=True, verbs=frozenset()),
]
NAMESPACE = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "lab"}}
LEVELS = {"enforce": "baseline", "warn": "restricted"}
TENANT = SimpleNamespace(promises=(), namespaces=["lab"])


def cluster_of(*objects, forbidden=()):
    def current(_version, kind, namespace=""):
        if kind in forbidden:
            raise ApiError(403, method="GET", path=kind)
        of_kind = [obj for obj in objects if obj["kind"] == kind]
        return [obj for obj in of_kind if namespace in {"", obj["metadata"].get("namespace")}]

    snapshot = SimpleNamespace(current=current, derived=lambda _, compute, **__: compute())
    client = SimpleNamespace(discovery=SimpleNamespace(preferred=KINDS))
    return SimpleNamespace(snapshot=snapshot, client=client)


def obj(kind, path, owner="", **fields):
    namespace, _, name = path.rpartition("/")
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    if owner:
        metadata["ownerReferences"] = [{"apiVersion": f"{GROUP}/v1", "kind": owner, "name": "db"}]
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}


def workload(path, kind="Deployment", owner="", pod=None, **spec):
    pod = {"serviceAccountName": "robot", "containers": [{"name": "main"}], **(pod or {})}
    return obj(kind, path, owner, spec={"template": {"spec": pod}, **spec})


def rule(resources, group="", verb="create", **fields):
    return {"apiGroups": [group], "resources": resources.split(), "verbs": [verb], **fields}


def grant(home, scope, *rules, subject=None):
    """Binds the rules to the account `robot` of ``home``, in the namespace ``scope`` or in the whole cluster."""
    binding = obj(
        "RoleBinding" if scope else "ClusterRoleBinding",
        f"{scope}/robot",
        roleRef={"kind": "ClusterRole", "name": "robot"},
        subjects=[subject or {"kind": "ServiceAccount", "name": "robot", "namespace": home}],
    )
    return [obj("ClusterRole", "robot", rules=list(rules)), binding]


PODS = rule("pods")
EVERYTHING = rule("*", "*", "*")
ALL_ACCOUNTS = {"kind": "Group", "name": "system:serviceaccounts:lab"}
HUB = workload("lab/hub")
RUNNER = workload("ci/runner")
BARE_POD = obj("Pod", "lab/build", spec={"containers": []})
OPERATOR = [
    workload("ops/operator"),
    *grant(
        "ops",
        "",
        rule("statefulsets", "apps"),
        rule("databases databases/finalizers monitors", GROUP, "update"),
    ),
]

DECISIONS = {
    "a hub": ("Deployment lab/hub", [HUB, *grant("lab", "lab", PODS)]),
    "a runner elsewhere": ("ci/runner", [RUNNER, *grant("ci", "lab", rule("jobs", "batch"))]),
    "a group of accounts": ("lab/hub", [HUB, *grant("", "lab", PODS, subject=ALL_ACCOUNTS)]),
    "an administrator that runs here": ("lab/hub", [HUB, *grant("lab", "", EVERYTHING)]),
    "an account only for pods": ("ServiceAccount lab/robot", grant("lab", "lab", PODS)),
    "an operator with a resource here": ("ops/operator", [*OPERATOR, obj("Database", "lab/db")]),
    "an owner": ("Database lab/db", [workload("lab/db", "StatefulSet", owner="Database")]),
    "a runner with a pod here": ("ci/runner", [RUNNER, *grant("ci", "", PODS), BARE_POD]),
}
PATCHES = {
    "no permission": [HUB],
    "reading": [HUB, *grant("lab", "lab", rule("pods", verb="list"))],
    "eviction": [HUB, *grant("lab", "lab", rule("pods/eviction"))],
    "a named pod": [HUB, *grant("lab", "lab", rule("pods", resourceNames=["a"]))],
    "another namespace": [HUB, *grant("lab", "other", PODS)],
    "a person": [HUB, *grant("", "lab", PODS, subject={"kind": "User", "name": "robot"})],
    "a pipeline outside": grant("lab", "lab", PODS, rule("deployments", "apps")),
    "no token": [
        workload("lab/hub", pod={"automountServiceAccountToken": False}),
        *grant("lab", "lab", EVERYTHING),
    ],
    "a backup tool": [workload("backup/server"), *grant("backup", "", EVERYTHING), BARE_POD],
    "a deployment tool that runs jobs": [
        workload("gitops/server"),
        *grant("gitops", "", rule("*", "*", "patch"), rule("jobs", "batch")),
    ],
    "a controller of the cluster": [workload("kube-system/a"), *grant("kube-system", "", PODS)],
    "an operator with a resource elsewhere": [*OPERATOR, obj("Database", "other/db")],
    "an operator with configuration here": [*OPERATOR, obj("Monitor", "lab/web")],
}


def fixes(cluster):
    """The fixes for Pod Security and for the quota."""
    labels = pod_security.set_labels(cluster, NAMESPACE, LEVELS)
    counts = quotas.add_counts(cluster, TENANT, "lab")
    return labels.get("enforce"), counts.get("missing:ResourceQuota")


@pytest.mark.parametrize(("program", "objects"), DECISIONS.values(), ids=DECISIONS.keys())
def test_a_program_that_creates_pods_turns_the_patches_into_decisions(program, objects):
    cluster = cluster_of(*objects)

    assert pod_security.set_labels(cluster, NAMESPACE, LEVELS) == {}
    assert quotas.add_counts(cluster, TENANT, "lab") == {}
    assert program in pod_security.decision(cluster, "lab", LEVELS)
    assert program in quotas.decision(cluster, "lab")


@pytest.mark.parametrize("objects", PATCHES.values(), ids=PATCHES.keys())
def test_other_permissions_leave_the_patches(objects):
    assert [fix.assumption for fix in fixes(cluster_of(*objects))] == ["", ""]


@pytest.mark.parametrize("kind", ["Role", "ClusterRoleBinding"])
def test_bindings_that_cannot_be_read_may_allow_anything(kind):
    assert fixes(cluster_of(HUB, forbidden=[kind])) == (None, None)


@pytest.mark.parametrize(
    ("program", "cluster"),
    [
        ("ops/operator", cluster_of(*OPERATOR, forbidden=["Database"])),
        ("ci/runner", cluster_of(RUNNER, *grant("ci", "", PODS))),
    ],
)
def test_a_cluster_wide_permission_without_a_trace_is_an_assumption(program, cluster):
    assert all(program in fix.assumption for fix in fixes(cluster))


@pytest.mark.parametrize("resource", ["persistentvolumeclaims", "services"])
def test_claims_and_services_concern_only_the_quota(resource):
    cluster = cluster_of(HUB, *grant("lab", "lab", rule(resource)))
    labels, counts = fixes(cluster)

    assert (bool(labels), counts) == (True, None)
    assert creators.find(cluster, "lab", [creators.PODS]) is None


def test_warn_and_audit_need_no_decision():
    cluster = cluster_of(HUB, *grant("lab", "lab", PODS))

    assert "warn" in pod_security.set_labels(cluster, NAMESPACE, {"warn": "restricted"})


def test_a_finished_hook_must_meet_the_level():
    hook = workload("lab/migrate", "Job", pod={"hostNetwork": True})
    hook["status"] = {"conditions": [{"type": "Complete", "status": "True"}]}

    assert list(pod_security.set_labels(cluster_of(hook), NAMESPACE, LEVELS)) == ["warn"]


def hard(*objects):
    _, fix = fixes(cluster_of(*objects))
    limits = fix.changes[0].body["spec"]["hard"]
    return int(limits["pods"]), int(limits["persistentvolumeclaims"])


def test_the_quota_has_room_for_the_pods_and_claims_of_a_job():
    job = workload("lab/batch", "Job", pod={"volumes": [{"ephemeral": {}}]}, parallelism=70)

    assert min(hard(job)) >= 70


def test_the_quota_has_room_for_the_replicas_of_other_fixes_and_their_rollouts():
    pods, _ = hard(*(workload(f"lab/app-{number}", replicas=1) for number in range(20)))

    assert pods >= 20 * (3 + 1)
