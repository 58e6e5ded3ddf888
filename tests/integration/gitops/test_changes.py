"""`k8sha whatif --change` and `k8sha fix` against what the real Argo CD and Flux then do."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, name_of, value_at
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results import load
from pytest_k8sha.results.model import Result
from tests.integration.gitops.helpers.rig import ARGO, TIMEOUT, ArgoCD, Flux, Tool, installed
from tests.integration.helpers.federation_rig import obj, open_crd
from tests.third_party import program

SYNC, HOOK, FLUX = (
    "argocd.argoproj.io/sync-options",
    "argocd.argoproj.io/hook",
    "kustomize.toolkit.fluxcd.io",
)
HELM_HOOK, HELM_KEEP = {"helm.sh/hook": "pre-install"}, {"helm.sh/resource-policy": "keep"}
REPLACE = {SYNC: "Force=true,Replace=true"}


def service(annotations: Object | None = None, name: str = "web", **spec: Any) -> Object:
    manifest = obj("v1", "Service", name, spec={"ports": [{"port": 80}], **spec})
    manifest["metadata"] |= {"annotations": annotations} if annotations else {}
    return manifest


def deployment(annotations: Object | None = None, app: str = "web", namespace: str = "") -> Object:
    container = {"name": "app", "image": "app:1", "readinessProbe": {"tcpSocket": {"port": 80}}}
    template = {"metadata": {"labels": {"app": app}}, "spec": {"containers": [container]}}
    spec = {"replicas": 1, "selector": {"matchLabels": {"app": app}}, "template": template}
    manifest = obj("apps/v1", "Deployment", "web", namespace, spec=spec)
    manifest["metadata"] |= {"annotations": annotations} if annotations else {}
    return manifest


def claim(storage_class: str) -> Object:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return obj(
        "v1", "PersistentVolumeClaim", "data", spec={**spec, "storageClassName": storage_class}
    )


@dataclass
class Case:
    """A release with one object, and with a ConfigMap that changes unless the case is ``quiet``."""

    before: Object
    after: Object | None
    outcome: str
    """What happens to the object: deleted, recreated, rejected or kept."""
    spec: Object = field(default_factory=dict)
    quiet: bool = False

    def manifests(self, namespace: str, *, changed: bool) -> list[Object]:
        settings = obj(
            "v1", "ConfigMap", "settings", data={"changed": str(changed and not self.quiet)}
        )
        return [
            within(namespace, each)
            for each in (settings, self.after if changed else self.before)
            if each
        ]


def within(namespace: str, manifest: Object) -> Object:
    is_global = manifest["kind"] == "CustomResourceDefinition"
    return (
        manifest
        if is_global
        else {**manifest, "metadata": {**manifest["metadata"], "namespace": namespace}}
    )


def removed(outcome: str, annotations: Object | None = None, **spec: Any) -> Case:
    return Case(service(annotations), None, outcome, spec)


def unchanged(outcome: str, annotations: Object, *, quiet: bool = False, **spec: Any) -> Case:
    return Case(service(annotations), service(annotations), outcome, spec, quiet)


def immutable(outcome: str, annotations: Object | None = None, **spec: Any) -> Case:
    return Case(deployment(annotations), deployment(annotations, "other"), outcome, spec)


def options(*values: str) -> Object:
    return {"syncOptions": list(values)}


SERVICE = service(selector={"app": "web"})
QUEUE = obj("example.com/v1alpha1", "Queue", "jobs", spec={"size": 1})
COMMON = {
    "removed": removed("deleted"),
    "renamed": Case(service(), service(name="front"), "deleted"),
    "changed": Case(service(), service(ports=[{"port": 81}]), "kept"),
    "immutable": immutable("rejected"),
    "helm-keep": removed("deleted", HELM_KEEP),
    "custom": Case(QUEUE, QUEUE, "kept"),
}
ARGO_CD_CASES = COMMON | {
    "prune-false": removed("kept", {SYNC: "Prune=false"}),
    "delete-false": removed("deleted", {SYNC: "Delete=false"}),
    "flux-exemption": removed("deleted", {f"{FLUX}/prune": "disabled"}),
    "application-prune-false": removed("kept", syncPolicy=options("Prune=false")),
    "prune-overrides": removed("deleted", {SYNC: "Prune=true"}, syncPolicy=options("Prune=false")),
    "no-automated-prune": removed("kept", syncPolicy={"automated": {"selfHeal": True}}),
    "definition": Case(open_crd("example.com", "Topic", "Namespaced"), None, "kept"),
    "replace": immutable("rejected", {SYNC: "Replace=true"}),
    "force": immutable("recreated", {SYNC: "Force=true"}),
    "force-server-side": Case(
        deployment(),
        deployment({SYNC: "Force=true"}, "other"),
        "rejected",
        {"syncPolicy": options("ServerSideApply=true")},
    ),
    "force-replace": immutable("recreated", REPLACE),
    "force-replace-unchanged": unchanged("recreated", REPLACE),
    "force-replace-quiet": unchanged("kept", REPLACE, quiet=True),
    "force-replace-selective": unchanged(
        "kept", REPLACE, syncPolicy=options("ApplyOutOfSyncOnly=true")
    ),
    "force-replace-withdrawn": Case(service(REPLACE), service(), "recreated"),
    "application-replace": unchanged(
        "recreated", {SYNC: "Force=true"}, syncPolicy=options("Replace=true")
    ),
    "hook": unchanged("recreated", {HOOK: "PreSync"}),
    "helm-hook": unchanged("recreated", HELM_HOOK),
    "hook-removed": removed("kept", {HOOK: "PreSync"}),
    "skipped": Case(deployment(), deployment({HOOK: "Skip"}, "other"), "kept"),
}
FLUX_CASES = COMMON | {
    "prune-disabled": removed("kept", {f"{FLUX}/prune": "disabled"}),
    "prune-capital": removed("kept", {f"{FLUX}/prune": "Disabled"}),
    "prune-off": removed("kept", prune=False),
    "argo-exemption": removed("deleted", {SYNC: "Prune=false"}),
    "argo-replace": Case(service(REPLACE), service(REPLACE, ports=[{"port": 81}]), "kept"),
    "argo-force": immutable("rejected", {SYNC: "Force=true"}),
    "helm-hook": removed("deleted", HELM_HOOK),
    "definition": Case(open_crd("example.com", "Topic", "Namespaced"), None, "deleted"),
    "force": immutable("recreated", {f"{FLUX}/force": "enabled"}),
    "force-all": immutable("recreated", force=True),
    "force-claim": Case(claim("slow"), claim("fast"), "recreated", {"force": True}),
    "force-withdrawn": Case(
        deployment({f"{FLUX}/force": "enabled"}), deployment(app="other"), "recreated"
    ),
    "force-invalid": Case(
        service(), service(ports=[{"port": 70000}]), "deleted", {"force": True}, quiet=True
    ),
    "if-not-present": immutable("kept", {f"{FLUX}/ssa": "IfNotPresent"}),
    "if-not-present-removed": removed("deleted", {f"{FLUX}/ssa": "IfNotPresent"}),
    "ignored": Case(deployment(), deployment({f"{FLUX}/ssa": "Ignore"}, "other"), "kept"),
}


@pytest.fixture(scope="class")
def tool(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Tool]:
    program("kubectl")
    folder = tmp_path_factory.mktemp(request.cls.installation.name)
    with installed(request.cls.installation, folder, {"nodes": 3, "node-grace": 120}) as running:
        running.hub.await_kinds(running.hub.apply([open_crd("example.com", "Queue", "Namespaced")]))
        yield running


def k8sha(tool: Tool, *words: str | Path) -> tuple[Path, dict[str, Result]]:
    """Runs a command on the hub, and returns its record and its results."""
    kubeconfig, out = str(tool.hub.state.kubeconfig), tool.fleet.home.work / nonce("out")
    context = yaml.safe_load(Path(kubeconfig).read_text())["current-context"]
    done = tool.fleet.home.run(
        *words, "--cluster", f"x=context:{context}", "--out", out, KUBECONFIG=kubeconfig
    )
    record = out / "record.jsonl"
    assert record.exists(), done.stdout + done.stderr
    return record, {result.name: result for result in load([record]).results}


def rehearse(tool: Tool, **manifests: Sequence[Object]) -> dict[str, Result]:
    for name, objects in manifests.items():
        (tool.fleet.home.work / f"{name}.yaml").write_text(yaml.safe_dump_all(objects))
    arguments = [f"--{name}={name}.yaml" for name in manifests]
    return k8sha(tool, "whatif", *arguments, "--skip=AVL-CHG-006", "--skip=AVL-CHG-005")[1]


def prediction(results: dict[str, Result], key: Key) -> str:
    findings = [*results["AVL-CHG-003"].findings, *results["AVL-CHG-001"].findings]
    harms = (
        f.code or "unknown"
        for f in findings
        if f.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE} and f.subject == str(key)
    )
    return next(harms, "kept")


def find(tool: Tool, manifest: Object) -> Object:
    key = Key.of(manifest)
    live = tool.hub.resource(manifest["apiVersion"], key.kind).find(key.name, key.namespace)
    return {} if not live or is_being_deleted(live) else live


def deploy(tool: Tool, name: str, objects: Sequence[Object], **kustomization: Any) -> None:
    tool.start_sync(name, objects, **kustomization)
    tool.reconcile(name)


def await_replicas(tool: Tool, namespace: str, count: int) -> None:
    def counts() -> list[tuple[int, int]]:
        items = tool.hub.resource("apps/v1", "Deployment").list(namespace)
        return [
            (each["spec"]["replicas"], value_at(each, "status.readyReplicas")) for each in items
        ]

    eventually(
        counts,
        what=f"{count} replicas",
        accept=lambda actual: actual == [(count, count)],
        timeout=TIMEOUT,
    )


@dataclass
class Fix:
    """What `k8sha fix --out` writes for the single replica in a namespace."""

    comments: str
    patches: list[Object]
    created: list[Object]
    commands: list[str]


def failed_checks(tool: Tool, namespace: str) -> tuple[Path, set[str]]:
    record, results = k8sha(tool, "run", "AVL-WRK", "--namespace", namespace)
    return record, {check for check, result in results.items() if result.verdict is Verdict.FAILED}


def fix_of(tool: Tool, namespace: str) -> Fix:
    await_replicas(tool, namespace, 1)
    record, failed = failed_checks(tool, namespace)
    assert "AVL-WRK-001" in failed
    answer = tool.fleet.home.json(
        "fix", "--record", record, "--namespace", namespace, "--out", record.parent / "fixes"
    )
    texts = {
        name: (tool.fleet.home.work / name).read_text()
        for name in answer["files"]
        if name.endswith(".yaml")
    }
    documents = list(map(yaml.safe_load, texts.values()))
    return Fix(
        " ".join(
            line[2:]
            for text in texts.values()
            for line in text.splitlines()
            if line.startswith("# ")
        ),
        [patch for document in documents for patch in document.get("patches", ())],
        [document for document in documents if "kind" in document],
        [
            change["command"]
            for step in answer["fixes"]
            for change in step["changes"]
            if change["action"] == "patch"
        ],
    )


def run_commands(tool: Tool, fix: Fix) -> None:
    env = tool.fleet.home.env | {"KUBECONFIG": str(tool.hub.state.kubeconfig)}
    processes.run(["sh", "-ec", "\n".join(fix.commands)], env=env, timeout=120)


class Changes:
    cases: dict[str, Case]

    def with_patches(self, tool: Tool, name: str, fix: Fix) -> Object:
        raise NotImplementedError

    def assert_fixed(self, tool: Tool, name: str) -> None:
        """The fix also outlives the next commit."""
        tool.reconcile(name)
        await_replicas(tool, name, 3)
        tool.repository.commit({})
        tool.reconcile(name)
        await_replicas(tool, name, 3)
        assert not failed_checks(tool, name)[1] & {"AVL-WRK-001", "AVL-WRK-002"}

    def test_a_fix_survives_in_the_release_and_not_in_the_live_object(self, tool: Tool) -> None:
        deploy(tool, "shop", [deployment(), SERVICE])
        fix = fix_of(tool, "shop")
        generation = find(tool, deployment(namespace="shop"))["metadata"]["generation"]
        run_commands(tool, fix)
        tool.reconcile("shop")
        await_replicas(tool, "shop", 1)
        assert find(tool, deployment(namespace="shop"))["metadata"]["generation"] >= generation + 2
        tool.repository.commit({"shop": [deployment(), SERVICE, *fix.created]})
        tool.hub.apply([self.with_patches(tool, "shop", fix)])
        self.assert_fixed(tool, "shop")

    def test_a_fix_says_what_to_do_if_kustomize_renames_the_object(self, tool: Tool) -> None:
        """Kustomize applies patches before it changes names and namespaces."""
        deploy(
            tool,
            "overlay",
            [deployment(namespace="base"), SERVICE],
            namePrefix="prod-",
            namespace="overlay",
        )
        fix = fix_of(tool, "overlay")
        tool.hub.apply([self.with_patches(tool, "overlay", fix)])
        tool.reconcile("overlay")
        await_replicas(tool, "overlay", 1)
        for patch in fix.patches:
            patch["target"] |= {"name": "web", "namespace": "base"}
        tool.hub.apply([self.with_patches(tool, "overlay", fix)])
        tool.reconcile("overlay")
        await_replicas(tool, "overlay", 3)
        assert (
            "changes its name or namespace, write the original ones in the target" in fix.comments
        )

    def test_the_prediction_is_what_the_tool_then_does(self, tool: Tool) -> None:
        """With and without --base. Only the base shows that an object without tracking was in the manifests."""
        cases = self.cases
        before, after = (
            {n: case.manifests(n, changed=c) for n, case in cases.items()} for c in (False, True)
        )
        subjects = {name: objects[1] for name, objects in before.items()}
        tool.repository.commit(before)
        tool.hub.apply([obj("v1", "Namespace", name) for name in cases])
        tool.hub.apply([tool.release(name, **case.spec) for name, case in cases.items()])
        tool.reconcile(*cases)
        uids = {
            name: find(tool, manifest)["metadata"]["uid"] for name, manifest in subjects.items()
        }
        base, change = (
            [each for objects in folders.values() for each in objects]
            for folders in (before, after)
        )
        runs = [rehearse(tool, change=change, base=base), rehearse(tool, change=change)]
        idle = rehearse(tool, change=base)
        tool.repository.commit(after)
        tool.reconcile(*cases)

        def outcome(name: str) -> str:
            if (uid := value_at(find(tool, subjects[name]), "metadata.uid")) != uids[name]:
                return "recreated" if uid else "deleted"
            release = tool.get(name)
            has_failed = value_at(release, "status.operationState.phase") == "Failed"
            return (
                "rejected"
                if has_failed or condition(release, "Ready").get("status") == "False"
                else "kept"
            )

        rows = {
            name: [outcome(name), *(prediction(run, Key.of(subjects[name])) for run in runs)]
            for name in cases
        }
        effects = [
            row for result in idle.values() for row in result.tables.get("change effects", ())
        ]
        print(*rows.items(), sep="\n")  # noqa: T201
        assert rows == {name: [case.outcome] * 3 for name, case in cases.items()}
        assert [
            row["subject"]
            for row in effects
            if row["verdict"] != "not evaluated" and row["subject"] != "the change"
        ] == ["pruning"]


class TestArgoCD(Changes):
    installation, cases = ArgoCD, ARGO_CD_CASES

    def with_patches(self, tool: Tool, name: str, fix: Fix) -> Object:
        assert (
            f"in Argo CD Application {name}, add it to spec.source.kustomize.patches"
            in fix.comments
        )
        release = tool.release(name)
        release["spec"]["source"]["kustomize"] = {"patches": fix.patches}
        return release

    def test_the_remedy_for_a_forced_replacement_keeps_the_object(self, tool: Tool) -> None:
        """Argo CD also reads the option from the live object, and restores it there while Git has it."""
        deploy(tool, "remedy", [forced := within("remedy", service(REPLACE))])
        uid, applications = find(tool, forced)["metadata"]["uid"], tool.hub.resource(*tool.kind)
        applications.patch(
            "remedy", {"spec": {"syncPolicy": {"automated": {"enabled": False}}}}, tool.namespace
        )
        tool.repository.commit({"remedy": [SERVICE]})
        applications.patch(
            "remedy",
            {"metadata": {"annotations": {"argocd.argoproj.io/refresh": "hard"}}},
            "argocd",
        )
        tool.hub.resource("v1", "Service").patch(
            "web", {"metadata": {"annotations": {SYNC: None}}}, "remedy"
        )
        eventually(
            lambda: (
                value_at(tool.get("remedy"), "status.sync.revision") == tool.repository.revision
            ),
            timeout=60,
        )
        applications.patch(
            "remedy", {"spec": {"syncPolicy": {"automated": {"enabled": True}}}}, tool.namespace
        )
        tool.reconcile("remedy")
        assert (find(tool, forced)["metadata"]["uid"], find(tool, forced)["spec"]["selector"]) == (
            uid,
            {"app": "web"},
        )

    def test_the_fix_of_a_generated_application_goes_into_the_template(self, tool: Tool) -> None:
        def application_set(release: Object) -> Object:
            template = {"metadata": {"name": "{{name}}"}, "spec": release["spec"]}
            spec = {
                "generators": [{"list": {"elements": [{"name": name_of(release)}]}}],
                "template": template,
            }
            return obj(ARGO, "ApplicationSet", "generated", tool.namespace, spec=spec)

        tool.repository.commit({"generated": [deployment(), SERVICE]})
        tool.hub.apply(
            [obj("v1", "Namespace", "generated"), application_set(tool.release("generated"))]
        )
        fix = fix_of(tool, "generated")
        release = self.with_patches(tool, "generated", fix)
        tool.hub.resource(*tool.kind).patch("generated", {"spec": release["spec"]}, tool.namespace)
        eventually(
            lambda: "kustomize" not in tool.get("generated")["spec"]["source"],
            what="it is undone",
            timeout=60,
        )
        tool.repository.commit({"generated": [deployment(), SERVICE, *fix.created]})
        tool.hub.apply([application_set(release)])
        self.assert_fixed(tool, "generated")
        assert "template of its ApplicationSet" in fix.comments


class TestFlux(Changes):
    installation, cases = Flux, FLUX_CASES

    def with_patches(self, tool: Tool, name: str, fix: Fix) -> Object:
        assert f"in Flux Kustomization flux-system/{name}, add it to spec.patches" in fix.comments
        return tool.release(name, patches=fix.patches)

    def test_an_object_that_flux_only_creates_is_fixed_directly(self, tool: Tool) -> None:
        """Flux would never apply a patch in the Kustomization."""
        deploy(tool, "created", [manifest := deployment({f"{FLUX}/ssa": "IfNotPresent"}), SERVICE])
        fix = fix_of(tool, "created")
        assert fix.patches == []
        run_commands(tool, fix)
        tool.repository.commit({"created": [manifest, SERVICE, *fix.created]})
        self.assert_fixed(tool, "created")
