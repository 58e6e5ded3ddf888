"""Each pod is judged or named, and each remedy follows from its cause."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.whatif import bare_copy, drains, findings, unjudged_pods, unschedulable
from pytest_k8sha.whatif.change import pruning, rollouts
from pytest_k8sha.whatif.change.states import Rehearsal, State
from pytest_k8sha.whatif.outcomes import FENCING, Scenario, ScenarioOutcome, WorkloadEffect
from pytest_k8sha.whatif.replicas import Source
from tests.unit.models.restarts.test_restarts import Setup, codes, node, running

READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
GROUPS = {
    "CronJob": "batch",
    "DaemonSet": "apps",
    "Deployment": "apps",
    "Job": "batch",
    "NodePool": "karpenter.sh",
    "PodDisruptionBudget": "policy",
}
WEB = Key("apps", "Deployment", "shop", "web")


def obj(kind, name, spec, status=(), **metadata):
    metadata = {
        "name": name,
        "namespace": "shop",
        "uid": name,
        "creationTimestamp": "2026-01-01T00:00:00Z",
        **metadata,
    }
    version = f"{GROUPS.get(kind, '')}/v1".lstrip("/")
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": metadata,
        "spec": spec,
        "status": dict(status),
    }


def owned(owner, *nodes, status=READY, **metadata):
    """The owner, and a pod on each node."""
    reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True}
    metadata["ownerReferences"] = [
        reference | dict.fromkeys(("name", "uid"), owner["metadata"]["name"])
    ]
    spec, name = owner["spec"]["template"]["spec"], owner["metadata"]["name"]
    pods = (
        (f"{name}-{n}", spec | {"nodeName": n}, status if n else {"phase": "Pending"})
        for n in nodes
    )
    return [owner, *(obj("Pod", *pod, labels={"app": "web"}, **metadata) for pod in pods)]


def web(replicas=1, container=(), strategy=(), **spec):
    spec["containers"] = [
        {"name": "app", "image": "app:1", "ports": [{"containerPort": 80}], **dict(container)}
    ]
    template = {"metadata": {"labels": {"app": "web"}}, "spec": spec}
    return obj(
        "Deployment",
        "web",
        {"replicas": replicas, "strategy": dict(strategy), "template": template},
    )


def job(status=(), **spec):
    pod = {"restartPolicy": "Never", "containers": [{"name": "app", "image": "app:1"}]}
    return obj("Job", "export", {"template": {"spec": pod}, **spec}, status)


def snapshot(*objects):
    """Redacted, with the Linux nodes a and b of a NodePool in the zones of their names."""
    labels = {"kubernetes.io/os": "linux", "karpenter.sh/nodepool": "pool"}
    nodes = [
        obj("Node", n, {}, READY, namespace="", labels={HOSTNAME: n, ZONE: n, **labels})
        for n in "ab"
    ]
    result = ClusterSnapshot("source", "v1.34.0", "")
    for item in map(redact, (*nodes, *objects)):
        resource = f"{item['kind'].lower()}s.{GROUPS.get(item['kind'], '')}".rstrip(".")
        result.objects.setdefault(resource, []).append(item)
    return result


def named(*objects, nodes="ab"):
    return {
        (f.subject, f.code)
        for f in unjudged_pods.skipped(Source(snapshot(*objects)), list(nodes), ())
    }


@pytest.mark.parametrize("nodes", [[], [""], ["a"], ["a", ""]])
def test_a_workload_with_missing_or_pending_pods_is_named(nodes):
    assert named(*owned(web(2), *nodes)) == {("Deployment shop/web", "not-ready")}
    assert named(*owned(web(2), "a", "b")) == set()


def policy(action):
    return {
        "rules": [
            {"action": action, "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}
        ]
    }


@pytest.mark.parametrize(
    ("owner", "fails"),
    [
        (job(), False),
        (job(backoffLimit=0), True),
        (job({"failed": 2}, backoffLimit=2), True),
        (job({"failed": 1}, backoffLimit=2), False),
        (job(backoffLimit=2**31 - 1, backoffLimitPerIndex=0), True),
        (job(backoffLimit=0, podFailurePolicy=policy("Ignore")), False),
        (job(podFailurePolicy=policy("FailJob")), True),
    ],
)
def test_a_running_job_is_named_with_whether_an_eviction_fails_it(owner, fails):
    assert named(*owned(owner, "a")) == {("Job shop/export", "job-not-retried" if fails else "")}
    assert named(*owned(owner, "a"), nodes="b") == set()


def test_a_bare_pod_that_runs_to_completion_and_a_placeholder_are_named():
    task = obj("Pod", "task", job()["spec"]["template"]["spec"] | {"nodeName": "a"}, READY)
    assert named(task, *owned(web(priority=-1), "a")) == {
        ("Pod shop/task", "no-controller"),
        (str(WEB), ""),
    }


@pytest.mark.parametrize(
    ("annotation", "pool", "owner", "action", "verdict"),
    [
        ("karpenter.sh/do-not-disrupt=true", {}, web(), "upgrade", "failed"),
        ("karpenter.sh/do-not-disrupt=true", {}, web(), "drain", "inconclusive"),
        ("karpenter.sh/do-not-disrupt=true", {}, job(), "upgrade", "not evaluated"),
        (
            "karpenter.sh/do-not-disrupt=true",
            {"terminationGracePeriod": "1h"},
            web(),
            "upgrade",
            "not evaluated",
        ),
        ("karpenter.sh/do-not-disrupt=true", None, web(), "upgrade", "not evaluated"),
        (
            "cluster-autoscaler.kubernetes.io/safe-to-evict=false",
            {},
            web(),
            "upgrade",
            "not evaluated",
        ),
    ],
)
def test_a_pod_that_an_autoscaler_does_not_evict_is_reported(
    annotation, pool, owner, action, verdict
):
    pools = [] if pool is None else [obj("NodePool", "pool", {"template": {"spec": pool}})]
    source = Source(snapshot(*pools, *owned(owner, "b", annotations=dict([annotation.split("=")]))))
    scenario, judge = Scenario(action, "all", ("a", "b")), Judge()
    findings.report(
        judge,
        [ScenarioOutcome(scenario, blockers=drains.autoscaler_blockers(source, scenario))],
        [],
        (),
    )
    (finding,) = judge.findings
    assert (finding.object.kind, finding.verdict, finding.code) == (
        owner["kind"],
        verdict,
        "autoscaler-blocked",
    )
    assert annotation.partition("=")[0] in finding.seen
    assert drains.autoscaler_blockers(source, Scenario(action, "a", ("a",))) == []


@pytest.mark.parametrize(
    ("limit", "count"),
    [({"maxUnavailable": 1}, 1), ({"minAvailable": "50%"}, 1), ({"minAvailable": 1}, 0)],
)
def test_the_copy_has_the_finished_pods_whose_owner_a_budget_must_scale(limit, count):
    budget = obj(
        "PodDisruptionBudget", "web", {"selector": {"matchLabels": {"app": "web"}}, **limit}
    )
    source = Source(snapshot(budget, *owned(job(), "a", status={"phase": "Succeeded"})))
    pods = [
        (p["metadata"]["ownerReferences"][0]["kind"], p["status"])
        for p in bare_copy._finished_pods(source)
    ]
    assert pods == [("Job", {"phase": "Succeeded"})] * count


@pytest.mark.parametrize(
    ("effect", "code"),
    [
        (WorkloadEffect("db", 1, 0, 1, stateful=True, conditions=[FENCING]), "waits-for-lost-node"),
        (
            WorkloadEffect("db", 1, 0, 1, conditions=[FENCING, "its operator replaces it"]),
            "conditional-recovery",
        ),
        (WorkloadEffect("db", 4, 2, 2, stateful=True), "no-majority"),
    ],
)
def test_an_inconclusive_recovery_has_a_code(effect, code):
    judge = Judge()
    findings.report(
        judge, [ScenarioOutcome(Scenario("lose", "node a", ("a",)), {"db": effect})], ["db"], ()
    )
    assert [(finding.verdict, finding.as_dict()["code"]) for finding in judge.findings] == [
        ("inconclusive", code)
    ]


def test_a_workload_that_is_pinned_to_a_zone_is_not_told_to_add_nodes():
    source, judge = Source(snapshot(*owned(web(nodeSelector={ZONE: "a"}), "a"))), Judge()
    effect = WorkloadEffect(
        "web", 1, 0, 0, cause=unschedulable.explain(source, source.replicas[0], "", {"a"})
    )
    findings.report(
        judge, [ScenarioOutcome(Scenario("lose", "zone a", ("a",)), {"web": effect})], ["web"], ()
    )
    (finding,) = judge.findings
    assert (finding.code, "nodeSelector" in finding.remedy, "add" in finding.remedy) == (
        "node-affinity",
        True,
        False,
    )


def changed(before, after, *others, stuck=""):
    """The effects of a rollout from node a to node b, or of one whose new pod stays Pending."""
    states = (
        State(snapshot(*owned(workload, *nodes), *others), Rules([]))
        for workload, nodes in ((before, ["a"]), (after, ["a", ""] if stuck else ["b"]))
    )
    rehearsal = Rehearsal(
        *states, pruning.Pruning("", [], []), changed={WEB}, stuck={WEB: stuck} if stuck else {}
    )
    return list(rollouts.effects(rehearsal))


def test_a_rollout_fails_if_it_waits_for_the_volume_of_its_old_pod():
    claim = obj("PersistentVolumeClaim", "data", {"accessModes": ["ReadWriteOnce"]})
    volumes, image = (
        [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
        {"image": "app:2"},
    )
    old, new = web(volumes=volumes), web(container=image, volumes=volumes)
    (effect,) = changed(old, new, claim)
    assert (effect.verdict, "Recreate" in effect.remedy) == ("failed", True)
    assert (
        changed(old, web(container=image, strategy={"type": "Recreate"}, volumes=volumes), claim)
        == []
    )
    assert changed(web(), new, claim) == [], "the old pod does not hold the claim"
    assert changed(old, old, claim) == [], "no pod is replaced"
    assert (
        changed(old, new, obj("PersistentVolumeClaim", "data", {"accessModes": ["ReadWriteMany"]}))
        == []
    )


@pytest.mark.parametrize(
    ("had_port", "replicas", "stops_first"), [(True, 1, True), (False, 1, False), (True, 2, False)]
)
def test_an_old_pod_is_stopped_first_only_if_it_holds_the_host_port(
    had_port, replicas, stops_first
):
    port, pin = {"ports": [{"containerPort": 80, "hostPort": 80}]}, {HOSTNAME: "a"}
    old = web(container=port if had_port else {}, nodeSelector=pin)
    new = web(replicas, port | {"image": "app:2"}, nodeSelector=pin)
    (effect,) = changed(
        old, new, stuck="1 node(s) didn't have free ports for the requested pod ports"
    )
    assert ("Recreate" in effect.remedy, "host port" in effect.remedy) == (stops_first, True)


def sysctl(name):
    return {"securityContext": {"sysctls": [{"name": name, "value": "1"}]}}


@pytest.mark.parametrize(
    ("spec", "verdict"),
    [
        ({"securityContext": {"runAsNonRoot": True, "runAsUser": 0}}, "failed"),
        (
            {
                "securityContext": {"runAsNonRoot": True},
                "container": {"securityContext": {"runAsUser": 0}},
            },
            "failed",
        ),
        (
            {
                "securityContext": {"runAsUser": 0},
                "container": {"securityContext": {"runAsNonRoot": False}},
            },
            None,
        ),
        ({"os": {"name": "windows"}}, "failed"),
        ({"os": {"name": "linux"}}, None),
        (sysctl("vm.max_map_count"), "failed"),
        (sysctl("net/ipv4/tcp_syncookies"), None),
        (sysctl("net.ipv4.tcp_syncookies") | {"hostNetwork": True}, "failed"),
        (sysctl("net.core.somaxconn"), "inconclusive"),
    ],
)
def test_a_change_does_not_pass_if_the_kubelet_rejects_its_pods(spec, verdict):
    assert [effect.verdict for effect in changed(web(), web(**spec))] == (
        [verdict] if verdict else []
    )
    assert changed(web(**spec), web(**spec)) == [], "the change does not make it worse"


@pytest.mark.parametrize(
    ("name", "status", "expected"),
    [
        ("vm.max_map_count", READY, ("failed", "kubelet-rejects:sysctl:vm.max_map_count")),
        ("net.core.somaxconn", {}, ("inconclusive", "kubelet-rejects:sysctl:net.core.somaxconn")),
        (
            "net.core.somaxconn",
            READY,
            ("not evaluated", "kubelet-rejects:sysctl:net.core.somaxconn"),
        ),
    ],
)
def test_a_workload_that_the_kubelet_rejects_would_not_start_again(name, status, expected):
    setup = Setup(node("a"), *running({"status": status}, **sysctl(name)))
    results = list(setup.placement.matching(setup.pod))
    assert (results[0].verdict, *codes(results)) == expected


def test_each_cause_that_stops_pods_has_its_own_remedy():
    effects = changed(web(), web(serviceAccountName="absent"))
    before, after = (State(snapshot(*owned(web(), "a")), Rules([])) for _ in range(2))
    after.rejections[str(WEB)] = "a ResourceQuota rejects a new pod"
    preempted = {replica.pod["metadata"]["uid"] for replica in before.replicas[str(WEB)]}
    effects += rollouts.effects(
        Rehearsal(before, after, pruning.Pruning("", [], []), preempted=preempted)
    )
    remedies = {
        effect.code.partition(":")[0]: effect.remedy
        for effect in effects
        if effect.verdict == "failed"
    }
    assert remedies.keys() == {"missing-reference", "pod-rejected", "preempted"}
    assert len({*remedies.values()} - {""}) == len(remedies)


def daemon_set(name, *nodes):
    return owned(obj("DaemonSet", name, {"template": web()["spec"]["template"]}), *nodes)


@pytest.mark.parametrize(
    ("service_type", "backends", "is_named"),
    [
        ("NodePort", daemon_set("edge", "a"), True),
        ("LoadBalancer", daemon_set("edge", "a", "a2"), True),
        ("NodePort", daemon_set("edge", "a", "b"), False),
        ("NodePort", [*daemon_set("edge", "a"), *daemon_set("edge-b", "b")], False),
        ("ClusterIP", daemon_set("edge", "a"), False),
    ],
    ids=["one node", "one zone", "two zones", "one for each zone", "internal"],
)
def test_a_daemon_set_that_serves_outside_clients_from_one_place_is_named(
    service_type, backends, is_named
):
    second_node = obj("Node", "a2", {}, READY, namespace="", labels={HOSTNAME: "a2", ZONE: "a"})
    spec = {"type": service_type, "selector": {"app": "web"}, "ports": [{"port": 80}]}

    skipped = named(second_node, obj("Service", "edge", spec), *backends, nodes=["a", "a2", "b"])

    assert skipped == ({("DaemonSet shop/edge", "entry-point-not-spread")} if is_named else set())


def cron_job(selector, **spec):
    template = web(nodeSelector=selector)["spec"]["template"]
    return obj("CronJob", "export", {"jobTemplate": {"spec": {"template": template}}, **spec})


def low_priority_worker(selector, image="app:1"):
    return owned(web(container={"image": image}, nodeSelector=selector, priority=-10), "a")


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([cron_job({ZONE: "a"})], {"CronJob shop/export"}),
        ([cron_job({HOSTNAME: "b"})], {"CronJob shop/export"}),
        ([cron_job({"kubernetes.io/os": "linux"})], set()),
        ([cron_job({ZONE: "a"}, suspend=True)], set()),
        (low_priority_worker({ZONE: "a"}), {"Deployment shop/web"}),
        (low_priority_worker({}), set()),
        (low_priority_worker({ZONE: "a"}, "registry.k8s.io/pause:3.10"), set()),
    ],
    ids=[
        "CronJob in one zone",
        "CronJob on one node",
        "CronJob on any node",
        "suspended CronJob",
        "worker in one zone",
        "worker on any node",
        "placeholder in one zone",
    ],
)
def test_background_work_that_only_one_node_or_zone_can_run_is_named(objects, expected):
    second_node = obj("Node", "a2", {}, READY, namespace="", labels={HOSTNAME: "a2", ZONE: "a"})

    skipped = named(second_node, *objects, nodes=["a", "a2", "b"])

    assert {subject for subject, code in skipped if code == "background-work-confined"} == expected
