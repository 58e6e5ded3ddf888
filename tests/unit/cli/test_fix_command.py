"""`k8sha fix` patches each workload once, waits for its rollout, and writes patches that deployment tools accept."""

from __future__ import annotations

import copy
import json
import os
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.combined_fix import by_workload
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.redact import MASK
from pytest_k8sha.results.fixes.fix_text import as_kustomize
from tests.unit.cli.test_problem_commands import failure, finding, k8sha, write
from tests.unit.clusters.kube.test_changes import HELM, KUSTOMIZATION, RELEASE, TRACKING

KUBECTL = """#!/bin/sh
case "$*" in *kube-system*) printf uid-east; exit ;; esac
printf '%s\\n' "$*" >> calls
case "$*" in *"rollout status deployment/$STUCK "*) exit 1 ;; esac
"""
ZONES = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
NODES = {"topologyKey": "node", "maxSkew": 2, "whenUnsatisfiable": "ScheduleAnyway"}
HOOK = {"preStop": {"sleep": {"seconds": 10}}}
SCALE = {"spec": {"replicas": 3, "template": {"spec": {"topologySpreadConstraints": [ZONES]}}}}
SLEEP = {"spec": {"template": {"spec": {"containers": [{"name": "main", "lifecycle": HOOK}]}}}}
needs_kubectl = pytest.mark.skipif(not shutil.which("kubectl"), reason="needs kubectl")


def deployment(name: str = "api", **metadata: Any) -> Object:
    spec = {
        "replicas": 1,
        "template": {"spec": {"containers": [{"name": "main", "image": "api:1"}]}},
    }
    metadata = {"name": name, "namespace": "shop", **metadata}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}


def fixes_of(obj: Object) -> list[Fix]:
    return [
        Fix("Scale it; this starts a rollout.", (changes.patch(obj, SCALE, "merge"),)),
        Fix("Let it wait; this starts a rollout.", (changes.patch(obj, SLEEP),)),
    ]


def combined(obj: Object) -> Change:
    [(fix, _)] = by_workload(fixes_of(obj))
    [change] = fix.changes
    return change


def fixed(obj: Object) -> Object:
    result = copy.deepcopy(obj)
    pod = {
        "containers": [{"name": "main", "image": "api:1", "lifecycle": HOOK}],
        "topologySpreadConstraints": [ZONES],
    }
    result["spec"] = {"replicas": 3, "template": {"spec": pod}}
    return result


def kubectl(*arguments: str) -> list[Object]:
    environment = {**os.environ, "KUBECONFIG": os.devnull}
    return list(
        yaml.safe_load_all(
            processes.run(["kubectl", *arguments], env=environment, timeout=120).stdout
        )
    )


def record(*objects: Object) -> None:
    results = []
    for index, check in enumerate(("APP-REP-001", "APP-END-001")):
        findings = [
            finding(f"Deployment shop/{o['metadata']['name']}", "wrong", fixes_of(o)[index])
            for o in objects
        ]
        results.append(failure(check, *findings))
    write(*results)


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("stuck", ["", "api"])
def test_the_script_patches_each_workload_once_and_stops_at_a_stuck_rollout(stuck: str) -> None:
    record(deployment("api"), deployment("web"))
    k8sha("fix", "--out=fixes")
    Path("kubectl").write_text(KUBECTL)
    Path("kubectl").chmod(0o755)
    environment = {"PATH": f"{Path.cwd()}:{os.environ['PATH']}", "STUCK": stuck}
    done = processes.run(["sh", "fixes/east/apply.sh"], env=environment, timeout=60, check=False)
    calls = [" ".join(call.split()[3:6]) for call in Path("calls").read_text().splitlines()]
    expected = [
        c
        for n in ("api", "web")
        for c in (f"patch deployment.v1.apps {n}", f"rollout status deployment/{n}")
    ]
    assert (done.code, calls) == ((1, expected[:2]) if stuck else (0, expected))
    assert (
        "kubectl --context=prod-east -n shop rollout undo deployment/api" in done.stderr
    ) is bool(stuck)


def record_with_a_suggestion(*argv: str) -> None:
    problem = finding("Deployment shop/api", "wrong", fixes_of(deployment("api"))[0])
    suggestion = finding("Deployment shop/web", "wrong", fixes_of(deployment("web"))[1])
    write(
        failure("APP-REP-001", problem),
        failure("APP-END-001", suggestion | {"suggestion": True}),
        argv=argv,
    )


@pytest.mark.parametrize("argv", [("suites",), ("--deselect=a.py::b", "--deselect", "a.py::c")])
def test_a_suggestion_is_only_counted_and_the_printed_command_gives_its_patch(argv) -> None:
    record_with_a_suggestion(*argv)
    text = k8sha("fix", "--cluster=east", "--context=mine")
    count, _, command = text.splitlines()[-1].partition(": k8sha ")

    assert ("apps api" in text, "apps web" in text, "1 suggestion" in count) == (True, False, True)
    assert "--context=mine -n shop patch deployment.v1.apps web" in k8sha(*command.split())


def test_a_suggestion_gets_its_patch_if_the_user_names_it_or_its_check() -> None:
    record_with_a_suggestion()
    steps = json.loads(k8sha("fix", "--json"))["fixes"]
    [suggestion] = [step["problem"] for step in steps if step["suggestions"]]
    for reference in (suggestion, "failed-app-end-001", "APP-END-001"):
        assert "apps web" in k8sha("fix", reference)

    record_with_a_suggestion("test_app.py::test_replicas", "test_app.py::test_ending")
    assert "apps web" in k8sha("fix")


def test_the_id_of_an_entry_gives_no_patch_for_the_suggestions_with_its_cause() -> None:
    problem = finding("Deployment shop/api", "wrong", fixes_of(deployment("api"))[0])
    suggestion = finding("Deployment shop/web", "wrong", fixes_of(deployment("web"))[0])
    write(failure("APP-REP-001", problem, suggestion | {"suggestion": True}))

    text = k8sha("fix", "failed-app-rep-001")
    _, _, command = text.splitlines()[-1].partition(": k8sha ")

    assert ("apps api" in text, "apps web" in text) == (True, False)
    assert "apps web" in k8sha(*command.split())


def test_conflicting_fixes_stay_separate() -> None:
    other = Fix("Scale it more.", (changes.patch(deployment(), {"spec": {"replicas": 5}}),))
    assert [indexes for _, indexes in by_workload([other, *fixes_of(deployment())])] == [
        [0, 2],
        [1],
    ]


def test_a_fix_that_leaves_a_finding_is_partial() -> None:
    subjects = [finding("Deployment shop/api container a", "wrong", fixes_of(deployment())[1])]
    write(failure("APP-END-001", *subjects))
    assert json.loads(k8sha("fix", "--json"))["fixes"][0]["partial"] == []
    write(
        failure(
            "APP-END-001",
            *subjects,
            finding("Deployment shop/api container b", "wrong", seen="b stays"),
        )
    )
    [step] = json.loads(k8sha("fix", "--json"))["fixes"]
    assert step["partial"] == step["problems"]
    assert "b stays" in k8sha("fix")


@pytest.mark.parametrize(
    ("metadata", "field"),
    [
        ({"annotations": HELM}, "post-renderer"),
        ({"annotations": HELM, "labels": RELEASE}, "spec.postRenderers[].kustomize.patches"),
        ({"labels": KUSTOMIZATION}, "spec.patches"),
        (
            {"annotations": {TRACKING: "store:apps/Deployment:shop/api"}},
            "spec.source.kustomize.patches",
        ),
        (
            {"annotations": {TRACKING: "store:apps/Deployment:shop/api"}},
            "the template of its ApplicationSet",
        ),
    ],
)
def test_a_managed_workload_gets_a_kustomize_patch_and_no_command(
    metadata: Object, field: str
) -> None:
    record(deployment(**metadata))
    k8sha("fix", "--out=fixes")
    [patch] = Path("fixes/east").glob("*.kustomize.yaml")
    comments = patch.read_text().replace("\n# ", " ")
    assert (field in comments, "write the original ones in the target" in comments) == (True, True)
    assert {entry["target"]["name"] for entry in yaml.safe_load(patch.read_text())["patches"]} == {
        "api"
    }
    assert not [line for line in k8sha("fix").splitlines() if line and not line.startswith("#")]


@pytest.mark.parametrize(
    "metadata",
    [
        {"labels": KUSTOMIZATION},
        {"annotations": HELM, "labels": RELEASE},
        {"annotations": {TRACKING: "store:apps/Deployment:shop/{name}"}},
    ],
)
@needs_kubectl
def test_one_file_has_all_patches_of_a_flux_or_argo_source(metadata: Object) -> None:
    objects = [
        deployment(name, **json.loads(json.dumps(metadata).replace("{name}", name)))
        for name in ("api", "web")
    ]
    record(*objects)
    [folder] = json.loads(k8sha("fix", "--out=fixes", "--json"))["folders"]

    patches = Path(folder["path"], "patches.yaml").read_text()
    Path("kustomization.yaml").write_text(f"resources: [objects.yaml]\n{patches}")
    Path("objects.yaml").write_text(yaml.safe_dump_all(objects))
    assert kubectl("kustomize", ".") == [fixed(obj) for obj in objects]


def test_the_folder_of_a_release_names_the_fields_and_omits_a_redacted_change() -> None:
    api, web = deployment("api", annotations=HELM), deployment("web", annotations=HELM)
    redacted = Fix("Label it.", (changes.patch(web, {"metadata": {"labels": {"key": MASK}}}),))
    write(
        failure("APP-END-001", finding("Deployment shop/api", "wrong", fixes_of(api)[1])),
        failure("APP-KEY-001", finding("Deployment shop/web", "wrong", redacted)),
    )
    [folder] = json.loads(k8sha("fix", "--out=fixes", "--json"))["folders"]

    readme = Path(folder["path"], "README.txt").read_text()
    assert "containers[main].lifecycle.preStop.sleep.seconds: 10" in readme
    assert MASK not in Path(folder["path"], "kustomization.yaml").read_text()
    assert len(folder["steps_left_out"]) == 1
    assert os.access(Path(folder["path"], "post-renderer"), os.X_OK)


def test_an_invalid_release_name_reaches_no_command_and_no_path() -> None:
    record(deployment(annotations=HELM | {"meta.helm.sh/release-name": "../../x; touch ran"}))
    [folder] = json.loads(k8sha("fix", "--out=fixes", "--json"))["folders"]
    assert (Path(folder["path"]).parent, folder["files"]) == (Path("fixes/east"), ["patches.yaml"])


@pytest.mark.parametrize("action", ["patch", "delete"])
def test_an_object_beside_a_release_gets_its_command_unless_it_must_wait(action: str) -> None:
    """The minimum of an autoscaler can be raised at any time. A deletion may need the change before it."""
    metadata = {"name": "api", "namespace": "shop"}
    scaler = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": metadata,
    }
    own = {
        "patch": changes.patch(scaler, {"spec": {"minReplicas": 3}}, "merge"),
        "delete": changes.delete(scaler),
    }[action]
    fix = Fix("Scale it.", (changes.patch(deployment(annotations=HELM), SLEEP), own))
    write(failure("APP-REP-001", finding("Deployment shop/api", "wrong", fix)))

    commands = [line for line in k8sha("fix").splitlines() if line and not line.startswith("#")]
    expected = ["horizontalpodautoscaler.v2.autoscaling"] if action == "patch" else []
    assert [line.split()[5] for line in commands] == expected


@needs_kubectl
@pytest.mark.parametrize("key", ["containers", "initContainers"])
def test_kustomize_keeps_the_order_of_containers(key: str) -> None:
    obj = deployment(annotations=HELM)
    obj["spec"]["template"]["spec"][key] = [{"name": name, "image": "a:1"} for name in "abc"]
    patch = changes.patch(
        obj, {"spec": {"template": {"spec": {key: [{"name": "b", "tty": True}]}}}}
    )
    write(failure("APP-END-001", finding("Deployment shop/api", "wrong", Fix("Set it.", (patch,)))))
    k8sha("fix", "--out=fixes")

    [path] = Path("fixes/east").glob("*.kustomize.yaml")
    Path("kustomization.yaml").write_text(f"resources: [objects.yaml]\n{path.read_text()}")
    Path("objects.yaml").write_text(yaml.safe_dump(obj))
    obj["spec"]["template"]["spec"][key][1]["tty"] = True
    assert kubectl("kustomize", ".") == [obj]


@needs_kubectl
@pytest.mark.parametrize(
    "constraints", [[], [NODES, ZONES | {"whenUnsatisfiable": "ScheduleAnyway"}]]
)
def test_kubectl_and_kustomize_apply_the_combined_patch(constraints: list[Object]) -> None:
    """The constraints are replaced, and the containers merged. Kustomize finds a manifest without a namespace, and
    leaves a namesake in another namespace alone."""
    obj, namesake = deployment(annotations=HELM), deployment(namespace="other")
    if constraints:
        obj["spec"]["template"]["spec"]["topologySpreadConstraints"] = constraints
    change = combined(obj)
    Path("objects.yaml").write_text(yaml.safe_dump(obj))
    assert kubectl(
        "patch", "--local", "-f", "objects.yaml", "-o", "yaml", "-p", json.dumps(change.body)
    ) == [fixed(obj)]
    Path("kustomization.yaml").write_text(f"resources: [objects.yaml]\n{as_kustomize(change)}")
    for source in (obj, obj | {"metadata": {"name": "api"}}):
        Path("objects.yaml").write_text(yaml.safe_dump_all([source, namesake]))
        built = kubectl("kustomize", ".")
        assert (fixed(source) in built, namesake in built) == (True, True), built


@needs_kubectl
def test_kustomize_takes_a_patch_of_only_the_constraints() -> None:
    obj, template = deployment(annotations=HELM), {"spec": {"topologySpreadConstraints": [ZONES]}}
    Path("objects.yaml").write_text(yaml.safe_dump(obj))
    patches = as_kustomize(changes.patch(obj, {"spec": {"template": template}}, "merge"))
    Path("kustomization.yaml").write_text(f"resources: [objects.yaml]\n{patches}")
    obj["spec"]["template"]["spec"] |= template["spec"]
    assert kubectl("kustomize", ".") == [obj]


@needs_kubectl
@pytest.mark.parametrize("patch_type", ["merge", "json"])
def test_kustomize_removes_a_field(patch_type: Any) -> None:
    metadata = {"name": "api.v1", "namespace": "shop", "annotations": HELM}
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata}
    body = {
        "merge": {"spec": {"minAvailable": None, "maxUnavailable": 1}},
        "json": [{"op": "replace", "path": "/spec", "value": {"maxUnavailable": 1}}],
    }[patch_type]
    Path("objects.yaml").write_text(yaml.safe_dump(budget | {"spec": {"minAvailable": 2}}))
    patches = as_kustomize(changes.patch(budget, body, patch_type))
    Path("kustomization.yaml").write_text(f"resources: [objects.yaml]\n{patches}")
    assert kubectl("kustomize", ".") == [budget | {"spec": {"maxUnavailable": 1}}]
