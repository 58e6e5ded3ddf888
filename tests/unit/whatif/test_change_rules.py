"""How the manifests of a change are read, merged and pruned, and how two states are compared."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.errors import FileProblems, Inconclusive
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.models.network import policy
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.whatif.change import (
    connections,
    deletions,
    endpoints,
    manifests,
    merging,
    patches,
    pruning,
    recreation,
    rollouts,
)
from pytest_k8sha.whatif.change.namespaces import Namespaces
from pytest_k8sha.whatif.change.states import Rehearsal, State


def obj(name, kind="Service", namespace="shop", spec=None, **metadata):
    metadata |= {"name": name, "namespace": namespace, "uid": name}
    return {
        "apiVersion": "apps/v1" if kind.endswith("Set") else "v1",
        "kind": kind,
        "metadata": metadata,
        "spec": spec or {},
    }


def keyed(*objects):
    return {Key.of(item): item for item in objects}


def pod(name, namespace="shop", container=(), **labels):
    spec = {
        "containers": [
            {"name": "app", "ports": [{"name": "http", "containerPort": 80}], **dict(container)}
        ]
    }
    status = {
        "phase": "Running",
        "podIP": "10.0.0.1",
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    return {**obj(name, "Pod", namespace, spec, labels=labels), "status": status}


def state(*policies, unread=(), **objects):
    objects["namespaces"] = [obj(name, "Namespace", "") for name in ("shop", "logs")]
    parsed = [
        policy.of({**obj("p", "NetworkPolicy", spec=spec), "apiVersion": policy.API_VERSION})
        for spec in policies
    ]
    return State(
        ClusterSnapshot("x", "v1.34.0", "", objects, dict.fromkeys(unread, "403")), Rules(parsed)
    )


def verdicts(module, before, after, *arguments, deleted=(), **fields):
    rehearsal = Rehearsal(before, after, pruning.Pruning("", list(deleted), []), **fields)
    return [str(effect.verdict) for effect in module.effects(rehearsal, *arguments)]


def test_all_errors_are_reported_with_their_line_and_without_values(tmp_path):
    head = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\n"
    (tmp_path / "a.yaml").write_text(f"{head}stringData: {{pin: 918273645}}\n")
    (tmp_path / "b.yaml").write_text(f"{head}---\n{head}type: other\n")
    (tmp_path / "c.json").write_text(
        '{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "../a"}}'
    )
    with pytest.raises(FileProblems) as error:
        manifests.load(tmp_path)
    assert [problem.line for problem in error.value.problems] == [4, 7, 1]
    assert "918273645" not in str(error.value)


def test_only_an_existing_folder_may_be_empty_and_only_on_request(tmp_path):
    assert manifests.load(tmp_path, allow_empty=True) == []
    for path, allow_empty in ((tmp_path, False), (tmp_path / "absent", True)):
        with pytest.raises(FileProblems):
            manifests.load(path, allow_empty=allow_empty)


@pytest.mark.parametrize(
    ("marks", "keep"),
    [
        (
            {"meta.helm.sh/release-name": "a", "meta.helm.sh/release-namespace": "a"},
            {"helm.sh/resource-policy": "keep"},
        ),
        ({"argocd.argoproj.io/instance": "a"}, {"argocd.argoproj.io/sync-options": "Prune=false"}),
        (
            {f"kustomize.toolkit.fluxcd.io/{key}": "a" for key in ("name", "namespace")},
            {"kustomize.toolkit.fluxcd.io/prune": "disabled"},
        ),
        ({"applyset.kubernetes.io/part-of": "a"}, {"helm.sh/resource-policy": "keep"}),
    ],
)
def test_pruning_follows_the_deployment_tool(marks, keep):
    def tracked(name, values=marks, **fields):
        return obj(name, labels=values, annotations=values, **fields)

    live = keyed(
        tracked("web"),
        tracked("web", kind="Endpoints"),
        tracked("dropped", namespace="logs"),
        tracked("kept", marks | keep),
        tracked("foreign", dict.fromkeys(marks, "b")),
        obj("manual"),
    )
    assert [key.name for key in pruning.plan(live, keyed(obj("web")), None).deleted] == ["dropped"]


def test_plain_pruning_spares_secrets_generated_objects_and_other_namespaces():
    database = obj("db", "StatefulSet", spec={"volumeClaimTemplates": [obj("data")]})
    live = keyed(
        database,
        obj("data-db-0", "PersistentVolumeClaim"),
        obj("login", "Secret"),
        obj("dropped"),
        obj("owned", ownerReferences=[{"uid": "db"}]),
        obj("far", namespace="logs"),
    )
    assert [key.name for key in pruning.plan(live, keyed(database), None).deleted] == ["dropped"]
    assert pruning.plan(live, keyed(obj("new")), None).deleted == []
    assert [key.name for key in pruning.with_dependents(live, keyed(database))] == ["db", "owned"]


def test_a_dropped_field_goes_and_a_base_protects_the_fields_of_other_writers():
    live, base, desired = (
        obj("web", spec={"selector": dict.fromkeys(keys, "x")}) for keys in ("abc", "ab", "a")
    )
    assert list(merging.applied(live, None, desired)["spec"]["selector"]) == ["a"]
    assert list(merging.applied(live, base, desired)["spec"]["selector"]) == ["a", "c"]


def test_a_missing_namespace_is_inferred_unless_it_is_ambiguous():
    infer = [obj("web", namespace="")], [Kind("", "v1", "Service", "services", True, frozenset())]
    assert Namespaces(*infer, keyed(obj("web"))).default == "shop"
    with pytest.raises(Inconclusive):
        Namespaces(*infer, keyed(obj("web"), obj("web", namespace="logs")))


@pytest.mark.parametrize(
    ("selector", "target", "expected"),
    [
        ({}, 80, []),
        ({"half": "0"}, 80, ["passed"]),
        ({"few": "0"}, 80, ["failed"]),
        ({}, "web", ["failed"]),
        ({}, 81, ["inconclusive"]),
    ],
)
def test_endpoints_are_compared_by_selector_and_port(selector, target, expected):
    pods = [pod(f"p{n}", app="a", half=str(n % 2), few=str(n % 20)) for n in range(40)]

    def serving(labels, port):
        spec = {
            "selector": {"app": "a", **labels},
            "ports": [{"port": 80, "protocol": "TCP", "targetPort": port}],
        }
        return state(pods=pods, services=[obj("web", spec=spec)])

    assert verdicts(endpoints, serving({}, "http"), serving(selector, target)) == expected


def test_only_a_connection_that_opens_between_teams_fails():
    pods = [pod("a"), pod("b", "logs")]
    closed, opened = state({"podSelector": {}}, pods=pods), state(pods=pods)
    assert verdicts(connections, closed, opened, {}) == ["failed"]
    assert verdicts(connections, closed, opened, {"shop": "a", "logs": "a"}) == ["passed"]
    assert set(verdicts(connections, opened, closed, {})) == {"inconclusive"}


def test_a_reference_to_an_unreadable_secret_is_unknown_unless_the_secret_is_pruned():
    needy = [pod("a", container={"envFrom": [{"secretRef": {"name": "login"}}]})]
    before, after = (state(pods=pods, unread=["secrets"]) for pods in ([pod("a")], needy))
    assert verdicts(rollouts, before, after) == ["inconclusive"]
    assert verdicts(rollouts, after, after) == []
    assert verdicts(rollouts, after, after, deleted=keyed(obj("login", "Secret"))) == ["failed"]
    assert verdicts(rollouts, state(pods=needy), state(pods=needy)) == [], "it was missing before"


@pytest.mark.parametrize(
    ("resource", "expected"),
    [
        (obj("jobs", "Queue"), "failed"),
        (obj("db", "ServiceMonitor"), "failed"),
        (obj("db", "Cluster", "logs"), "failed"),
        (obj("db", "Cluster"), "inconclusive"),
        (obj("db-login", "SealedSecret"), "inconclusive"),
        (obj("tls", "Certificate", spec={"secretName": "db-login"}), "inconclusive"),
        (
            obj("all", "ClusterExternalSecret", "", {"externalSecretName": "db-login"}),
            "inconclusive",
        ),
        (obj("chart", "HelmRelease", "logs", {"targetNamespace": "shop"}), "inconclusive"),
    ],
)
def test_only_a_related_custom_resource_may_provide_a_missing_secret(resource, expected):
    after = state(pods=[pod("a", container={"envFrom": [{"secretRef": {"name": "db-login"}}]})])
    assert verdicts(rollouts, state(pods=[pod("a")]), after, custom_resources=[resource]) == [
        expected
    ]


def test_a_job_needs_its_references_only_if_the_change_runs_it():
    template = pod("a", container={"envFrom": [{"secretRef": {"name": "login"}}]})
    job = obj("migrate", "Job", spec={"template": template}) | {"apiVersion": "batch/v1"}
    before, after = state(jobs=[job], secrets=[obj("login", "Secret")]), state(jobs=[job])
    assert verdicts(rollouts, before, after) == []
    assert verdicts(rollouts, before, after, changed={Key.of(job)}) == ["failed"]


def test_a_pull_secret_that_the_change_prunes_or_newly_lacks_is_inconclusive():
    private, secret = pod("a"), obj("registry", "Secret")
    private["spec"]["imagePullSecrets"] = [{"name": "registry"}]
    public, complete, lacking = (
        state(pods=[pod("a")]),
        state(pods=[private], secrets=[secret]),
        state(pods=[private]),
    )
    assert verdicts(rollouts, complete, lacking, deleted=keyed(secret)) == ["inconclusive"]
    assert verdicts(rollouts, public, lacking) == ["inconclusive"]
    assert verdicts(rollouts, public, complete) == verdicts(rollouts, lacking, lacking) == []


@pytest.mark.parametrize(("priority", "fails"), [(0, True), (-1, False)])
def test_a_placeholder_may_be_preempted(priority, fails):
    victim = pod("a")
    victim["spec"]["priority"] = priority
    assert ("failed" in verdicts(rollouts, state(pods=[victim]), state(), preempted={"a"})) is fails


@pytest.mark.parametrize(("replicas", "expected"), [(1, 7), (None, 7), (0, 0)])
def test_an_autoscaled_workload_keeps_its_replicas_unless_it_is_scaled_to_zero(replicas, expected):
    live, desired = (obj("db", "StatefulSet", spec={"replicas": count}) for count in (7, replicas))
    assert merging.applied(live, None, desired, autoscaled=True)["spec"]["replicas"] == expected


FLUX, SYNC = "kustomize.toolkit.fluxcd.io", "argocd.argoproj.io/sync-options"


@pytest.mark.parametrize(
    ("marks", "if_invalid", "always"),
    [
        ({}, False, False),
        ({f"{FLUX}/force": "Enabled"}, True, False),
        ({f"{FLUX}/force": "true"}, False, False),
        ({f"{FLUX}/name": "forced", f"{FLUX}/namespace": "shop"}, True, False),
        ({f"{FLUX}/name": "other", f"{FLUX}/namespace": "shop"}, False, False),
        ({SYNC: "Replace=true"}, False, False),
        ({SYNC: "Force=true"}, True, False),
        ({SYNC: "Force=true, Replace=true"}, True, True),
        ({"argocd.argoproj.io/hook": "PreSync"}, True, False),
        ({"helm.sh/hook": "pre-upgrade"}, True, False),
    ],
)
def test_recreation_follows_the_deployment_tool(marks, if_invalid, always):
    service = obj("web", labels=marks, annotations=marks)
    source = state(
        **{f"kustomizations.{FLUX}": [obj("forced", "Kustomization", spec={"force": True})]}
    ).snapshot
    arguments = (service, service, source)
    assert (recreation.if_invalid(*arguments), recreation.always(*arguments)) == (
        if_invalid,
        always,
    )


@pytest.mark.parametrize(
    ("kind", "fails"), [("Service", True), ("StatefulSet", True), ("RoleBinding", False)]
)
def test_recreation_fails_if_it_loses_pods_or_addresses(kind, fails):
    cluster = state(objects=[obj("a", kind)])
    assert (
        "failed" in verdicts(deletions, cluster, cluster, recreated={Key.of(obj("a", kind))})
    ) is fails


def test_a_changed_policy_of_a_network_plugin_is_inconclusive():
    changed = {**obj("p", "CiliumNetworkPolicy"), "apiVersion": "cilium.io/v2"}
    assert verdicts(connections, state(), state(), {}, custom_resources=[changed]) == [
        "inconclusive"
    ]


def network_effects(before, after):
    """Returns the effects of replacing policies, each given with its namespace, between the pods of three teams."""
    names = {"logs": ["cache"], "shop": ["api", "db"], "zone": ["dns"]}
    dns = {"ports": [{"containerPort": 53, "protocol": "UDP"}]}
    pods = [
        pod(name, space, dns if name == "dns" else (), app=name)
        for space in names
        for name in names[space]
    ]
    states = []
    for specs in (before, after):
        objects = {
            "pods": pods,
            "namespaces": [obj(name, "Namespace", "", labels={"name": name}) for name in names],
        }
        manifests = [obj("p", "NetworkPolicy", namespace, spec) for namespace, spec in specs]
        rules = Rules(
            [policy.of({**manifest, "apiVersion": policy.API_VERSION}) for manifest in manifests]
        )
        states.append(State(ClusterSnapshot("x", "v1.34.0", "", objects, {}), rules))
    effects = connections.effects(
        Rehearsal(*states, pruning.Pruning("", [], [])), {name: name for name in names}
    )
    return [
        (str(e.subject), str(e.verdict), e.namespace)
        for e in effects
        if e.subject.startswith("Namespace")
    ]


@pytest.mark.parametrize(
    ("peers", "verdict"),
    [([], "inconclusive"), ([{"namespaceSelector": {"matchLabels": {"name": "shop"}}}], "failed")],
)
def test_lost_connections_are_ordered_by_consequence_and_belong_to_the_changed_namespace(
    peers, verdict
):
    """DNS, the namespace itself, then another team, whose rule shows a need only if it names the client."""
    cache = "logs", {"podSelector": {}, "ingress": [{"from": peers, "ports": [{"port": 80}]}]}
    assert network_effects(
        [cache], [cache, ("shop", {"podSelector": {}, "policyTypes": ["Egress"]})]
    ) == [
        ("Namespace zone", "failed", "shop"),
        ("Namespace shop", "failed", "shop"),
        ("Namespace logs", verdict, "shop"),
    ]


def test_a_changed_ingress_rule_belongs_to_the_destination():
    effects = network_effects([], [("logs", {"podSelector": {}})])
    assert {(subject, namespace) for subject, _, namespace in effects} == {
        ("Namespace logs", "logs")
    }


@pytest.mark.parametrize(("pod_on_copy", "is_reused"), [("web", True), ("replaced", False)])
def test_patches_reuse_the_outcomes_of_the_checks_only_if_the_copy_has_the_same_pods(
    pod_on_copy, is_reused
):
    of_checks = Mock(source=state(pods=[pod("web")]).source)
    rehearsal = patches.PatchRehearsal(Mock(), Mock(sweep=of_checks))
    copy = state(pods=[pod(pod_on_copy)])

    first, second = (rehearsal._sweep_without_patches(copy) for _ in range(2))

    assert (first is of_checks) == is_reused
    assert second is first


@pytest.mark.parametrize(
    ("group", "kind", "priorities", "actions"),
    [
        ("networking.k8s.io", "NetworkPolicy", (0, 0), set()),
        ("policy", "PodDisruptionBudget", (0, 0), {"upgrade"}),
        ("policy", "PodDisruptionBudget", (0, 1000), {"lose", "upgrade"}),
        ("apps", "Deployment", (0, 0), {"lose", "upgrade"}),
        ("", "ResourceQuota", (0, 0), {"lose", "upgrade"}),
    ],
)
def test_a_patch_repeats_only_the_scenarios_that_it_can_change(group, kind, priorities, actions):
    pods = [pod("web"), pod("api")]
    for manifest, priority in zip(pods, priorities, strict=True):
        manifest["spec"] |= {"priority": priority, "nodeName": "node-0"}
    copy = state(pods=pods, nodes=[obj("node-0", "Node", "") | {"status": pods[0]["status"]}])
    changed = {Key(group, kind, "shop", "web")}

    result = Rehearsal(copy, copy, pruning.Pruning("", [], []), changed=changed)
    selected = patches._scenarios_that_can_differ(result)

    assert {scenario.action for scenario in selected} == actions
