"""A manifest of Chaos Mesh as an order: its terms, its end, its targets."""

from __future__ import annotations

import copy
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.errors import FileProblems, UsageError
from pytest_k8sha.experiments.faults import files
from pytest_k8sha.experiments.faults.chaos_mesh import effects
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import EmbeddedExperiment
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject
from pytest_k8sha.experiments.faults.manifests import spec_from_manifest
from pytest_k8sha.lint.chaos.linter import Linter
from tests.chaos_linting import lint_object

FIXED = Path(__file__).parents[5] / "fixtures" / "chaos" / "fixed"
PARTITION: dict[str, Any] = {
    "apiVersion": "chaos-mesh.org/v1alpha1",
    "kind": "NetworkChaos",
    "metadata": {"name": "cut", "namespace": "shop"},
    "spec": {
        "action": "partition",
        "mode": "one",
        "selector": {"namespaces": ["shop"], "labelSelectors": {"app": "web"}},
        "duration": "60s",
    },
}
KILL: dict[str, Any] = {
    **PARTITION,
    "kind": "PodChaos",
    "spec": {"action": "pod-kill", "mode": "one", "selector": PARTITION["spec"]["selector"]},
}
SCHEDULE: dict[str, Any] = {
    "apiVersion": "chaos-mesh.org/v1alpha1",
    "kind": "Schedule",
    "metadata": {"name": "often", "namespace": "shop"},
    "spec": {
        "schedule": "@every 5s",
        "type": "PodChaos",
        "historyLimit": 2,
        "concurrencyPolicy": "Forbid",
        "podChaos": KILL["spec"],
    },
}
WORKFLOW: dict[str, Any] = {
    "apiVersion": "chaos-mesh.org/v1alpha1",
    "kind": "Workflow",
    "metadata": {"name": "both", "namespace": "shop"},
    "spec": {
        "entry": "all",
        "templates": [
            {
                "name": "all",
                "templateType": "Serial",
                "deadline": "60s",
                "children": ["kill", "cut"],
            },
            {
                "name": "kill",
                "templateType": "PodChaos",
                "deadline": "20s",
                "podChaos": KILL["spec"],
            },
            {
                "name": "cut",
                "templateType": "NetworkChaos",
                "deadline": "20s",
                "networkChaos": {k: v for k, v in PARTITION["spec"].items() if k != "duration"},
            },
        ],
    },
}


def changed(base: dict[str, Any], **spec: Any) -> dict[str, Any]:
    made = copy.deepcopy(base)
    made["spec"] |= spec
    return {**made, "spec": {k: v for k, v in made["spec"].items() if v is not None}}


def mesh(document: dict[str, Any], **terms: Any) -> MeshObject:
    return MeshObject.of(spec_from_manifest(document, **terms))


def pods(*names: str) -> list[dict[str, Any]]:
    return [{"metadata": {"name": name, "namespace": "shop"}} for name in names]


def test_annotations_are_terms_and_arguments_overrule_them() -> None:
    """What a manifest cannot say travels in its annotations, in the words of an experiment; a caller has the last
    word."""
    document = copy.deepcopy(PARTITION)
    document["metadata"]["annotations"] = {
        "k8sha.dev/hold": "5s",
        "k8sha.dev/blastRadius": "'40%'",
        "k8sha.dev/accept": "[budget, outage]",
        "k8sha.dev/measure": "{command: [agnhost, connect, 'db:80'], namespace: shop, pod: client}",
    }
    order = spec_from_manifest(document, hold="9s")
    assert (order.spec.hold, order.spec.limit, order.spec.accept) == (
        9.0,
        40.0,
        ("budget", "outage"),
    )
    assert order.spec.manifest is not None
    assert order.spec.manifest.measure is not None
    assert order.spec.manifest.measure.command == ("agnhost", "connect", "db:80")


@pytest.mark.parametrize(
    ("metadata", "said"),
    [
        ({"annotations": {"k8sha.dev/blastradius": "10%"}}, "did you mean k8sha.dev/blastRadius"),
        ({"annotations": {"k8sha.dev/hold": "20"}}, "20 has no unit"),
        ({"annotations": "k8sha.dev/hold=20s"}, "annotations must be a mapping"),
        ({"annotations": ["k8sha.dev/hold"]}, "annotations must be a mapping"),
        (5, "metadata must be a mapping"),
    ],
    ids=str,
)
def test_a_term_that_cannot_be_meant_is_reported(tmp_path: Path, metadata: Any, said: str) -> None:
    """A limit that is misspelt would be no limit, without any message."""
    path = tmp_path / "wrong.yaml"
    given = (
        {"name": "x", "namespace": "shop", **metadata} if isinstance(metadata, dict) else metadata
    )
    path.write_text(yaml.safe_dump({**PARTITION, "metadata": given}))
    with pytest.raises(FileProblems, match=said):
        files.load([path])


def test_what_this_project_writes_itself_is_no_mistake() -> None:
    """An object that was touched on its way back may be fetched and run once more."""
    document = copy.deepcopy(PARTITION)
    document["metadata"]["annotations"] = {
        "k8sha.dev/touched": "1767225600.0",
        "example.org/hold": "x",
    }
    assert mesh(document).order.spec.hold == 60.0


def test_a_duration_is_added_where_there_is_none() -> None:
    """An experiment without duration would outlive its run; one that is long enough keeps its own."""
    bounded = mesh(changed(PARTITION, duration=None), hold="10s", proveWithin="20s").bounded()
    assert bounded.object["spec"]["duration"] == "60s"
    assert (
        mesh(changed(PARTITION, duration="5m"), hold="10s").bounded().object["spec"]["duration"]
        == "5m"
    )
    assert "duration" not in mesh(KILL).bounded().object["spec"]


def test_a_fault_is_held_for_its_duration() -> None:
    """A minute in the file is a minute after the fault was measured, unless a term says otherwise. Chaos Mesh counts
    from the creation, and is given longer, so that it does not end the fault during the hold."""
    assert mesh(PARTITION).order.spec.hold == 60.0
    assert mesh(PARTITION, proveWithin="20s").bounded().object["spec"]["duration"] == "110s"
    assert mesh(PARTITION, hold="5s").order.spec.hold == 5.0
    assert [mesh(one).order.spec.hold for one in (KILL, SCHEDULE)] == [0.0, 0.0]


def test_a_fault_in_a_schedule_or_a_workflow_is_held_as_well() -> None:
    """Half a minute inside of them is half a minute: of a Schedule the duration of what it starts, of a Workflow from
    when its last fault has begun until all are over."""
    cut = changed(PARTITION, duration="30s")["spec"]
    assert (
        mesh(
            changed(SCHEDULE, type="NetworkChaos", podChaos=None, networkChaos=cut)
        ).order.spec.hold
        == 30.0
    )
    assert mesh(WORKFLOW).order.spec.hold == 20.0
    beside, without, short = (copy.deepcopy(WORKFLOW) for _ in range(3))
    beside["spec"]["templates"][0] |= {"templateType": "Parallel"}
    beside["spec"]["templates"][1] |= {
        "deadline": "50s",
        "podChaos": {**KILL["spec"], "action": "pod-failure"},
    }
    assert mesh(beside).order.spec.hold == 50.0
    del without["spec"]["templates"][2]["deadline"]
    assert mesh(without).order.spec.hold == 40.0  # the entry's 60 s end it
    short["spec"]["templates"][0]["deadline"] = "25s"
    assert mesh(short).order.spec.hold == 5.0
    del without["spec"]["templates"][0]["deadline"]
    assert mesh(without).order.spec.hold == 0.0


def test_the_entry_of_a_workflow_ends_all_below_it() -> None:
    """A deadline of the entry ends its children too: it is added where there is none, and none is added elsewhere."""
    open_ended = copy.deepcopy(WORKFLOW)
    for template in open_ended["spec"]["templates"]:
        del template["deadline"]
    templates = (
        mesh(open_ended, hold="10s", proveWithin="20s").bounded().object["spec"]["templates"]
    )
    assert [template.get("deadline") for template in templates] == ["60s", None, None]
    assert mesh(WORKFLOW, hold="20s").bounded().object == WORKFLOW


def test_a_schedule_is_sent_as_what_has_an_end() -> None:
    """Nothing ends a Schedule itself: its Workflow has a deadline, and the same part with the same targets in it."""
    sent = mesh(SCHEDULE, hold="10s", proveWithin="20s").bounded()
    (template,) = sent.object["spec"]["templates"]
    assert (sent.kind, sent.object["spec"]["entry"]) == ("Workflow", template["name"])
    assert (template["templateType"], template["deadline"]) == ("Schedule", "60s")
    assert template["schedule"] == SCHEDULE["spec"]
    assert lint_object(sent.object, strict=True) == []
    cut = changed(SCHEDULE, type="NetworkChaos", podChaos=None, networkChaos=PARTITION["spec"])
    (part,) = mesh(cut).bounded().pinned({0: pods("web-0")}).parts
    assert part.spec["selector"] == {"namespaces": ["shop"], "pods": {"shop": ["web-0"]}}


def test_a_schedule_that_comes_too_late_is_run_once() -> None:
    """The run does not wait ten minutes for a fault that must be felt within half a minute: what the Schedule starts is
    made at once, which is said. A longer time limit runs the Schedule itself."""
    rare = changed(
        SCHEDULE,
        schedule="@every 10m",
        type="NetworkChaos",
        podChaos=None,
        networkChaos=PARTITION["spec"],
    )
    one = mesh(rare)
    assert (one.kind, one.sent, one.lasts, one.order.spec.hold) == (
        "NetworkChaos",
        "NetworkChaos",
        True,
        60.0,
    )
    assert one.once == "the Schedule fires every 10m; its experiment is run once, immediately"
    assert one.bounded().object["spec"] == {**PARTITION["spec"], "duration": "120s"}
    assert [part.host for part in one.parts] == [""]
    assert mesh(rare, proveWithin="11m").kind == "Schedule"
    with pytest.raises(UsageError, match="cannot parse its schedule"):
        mesh(changed(rare, schedule="often"))


def test_a_workflow_in_a_schedule_is_run_once() -> None:
    """No end could be given to the Schedule: what has one, a Workflow, may not hold it."""
    nested = changed(SCHEDULE, type="Workflow", podChaos=None, workflow=WORKFLOW["spec"])
    assert [found for found in lint_object(nested) if found.severity == "error"] == []
    one = mesh(nested)
    assert (one.kind, one.order.spec.hold, len(one.parts)) == ("Workflow", 20.0, 2)
    assert one.bounded().object["spec"] == WORKFLOW["spec"]
    assert "run once" in one.once


@pytest.mark.parametrize(
    ("document", "terms", "words"),
    [
        (changed(PARTITION, duration="5s"), {"hold": "10s"}, "before the hold of 10 s is over"),
        (changed(PARTITION, duration="0s"), {}, "would never end"),
        (
            WORKFLOW,
            {"hold": "500s"},
            "end its faults 20s after the last has started.*hold time is 500s",
        ),
        (
            changed(
                SCHEDULE,
                type="NetworkChaos",
                podChaos=None,
                networkChaos=changed(PARTITION, duration=None)["spec"],
            ),
            {},
            "would last forever",
        ),
    ],
)
def test_what_would_not_end_is_refused(
    document: dict[str, Any], terms: dict[str, Any], words: str
) -> None:
    """A duration that is too short, or none where none can be given, is refused with what to write."""
    with pytest.raises(UsageError, match=words):
        mesh(document, **terms).bounded()


def test_targets_are_pinned_by_name() -> None:
    """What was resolved is named, mode and value choose nothing any more, and the order's own object is not changed."""
    one = mesh(changed(PARTITION, mode="fixed", value="2"))
    spec = one.pinned({0: pods("web-1", "web-0")}).object["spec"]
    assert spec["selector"] == {"namespaces": ["shop"], "pods": {"shop": ["web-1", "web-0"]}}
    assert (spec["mode"], spec.get("value")) == ("all", None)
    assert one.object["spec"]["mode"] == "fixed"


def test_the_far_side_is_pinned_too() -> None:
    """A partition between two groups has both named; without a pod on the far side it stays as it was written."""
    far = {"mode": "one", "selector": {"labelSelectors": {"app": "db"}}}
    one = mesh({**PARTITION, "spec": {**PARTITION["spec"], "target": far}})
    spec = one.pinned({0: pods("web-0")}, {0: pods("db-0")}).object["spec"]
    assert spec["target"] == {
        "mode": "all",
        "selector": {"namespaces": ["shop"], "pods": {"shop": ["db-0"]}},
    }
    assert one.pinned({0: pods("web-0")}, {0: []}).object["spec"]["target"] == far


def test_an_empty_selection_hits_no_pod() -> None:
    """Where an order accepts that: Chaos Mesh takes every pod of the namespace where ``pods`` names no namespace."""
    templates = mesh(WORKFLOW).pinned({0: pods("web-0"), 1: []}).object["spec"]["templates"]
    assert templates[2]["networkChaos"]["selector"] == {
        "namespaces": ["shop"],
        "pods": {"shop": []},
    }


def test_pods_that_are_killed_time_and_again_are_not_pinned() -> None:
    """A Schedule that kills pods meets others each time: by name it would find no pod the second time."""
    assert mesh(SCHEDULE).pinned({0: pods("web-0")}).object == SCHEDULE
    templates = (
        mesh(WORKFLOW).pinned({0: pods("web-0"), 1: pods("web-1")}).object["spec"]["templates"]
    )
    assert templates[1]["podChaos"]["selector"] == KILL["spec"]["selector"]
    assert templates[2]["networkChaos"]["selector"]["pods"] == {"shop": ["web-1"]}


def test_what_is_there_all_the_time() -> None:
    """A kill is over at once, a Schedule and a Workflow come and go, a partition lasts."""
    assert mesh(PARTITION).lasts
    assert not any(mesh(one).lasts for one in (KILL, SCHEDULE, WORKFLOW))


@pytest.mark.parametrize(
    ("spec", "silent"),
    [
        ({"action": "partition"}, True),
        ({"action": "partition", "target": {"mode": "all"}}, False),
        ({"action": "loss", "loss": {"loss": "100"}}, True),
        ({"action": "netem", "loss": {"loss": "100"}}, True),
        ({"action": "loss", "loss": {"loss": "99"}}, False),
        ({"action": "loss", "loss": {"loss": "100"}, "externalTargets": ["192.0.2.1"]}, False),
        ({"action": "delay", "delay": {"latency": "1s"}}, False),
    ],
    ids=str,
)
def test_pods_that_stop_serving_are_judged_by_budgets(spec: dict[str, Any], silent: bool) -> None:
    """Pods that lose all they send are as gone as those behind a partition."""
    assert EmbeddedExperiment("NetworkChaos", spec).silences is silent


def test_kinds_that_select_no_pod_are_refused() -> None:
    """What acts on a cloud or a machine cannot be pinned and measured here."""
    with pytest.raises(UsageError, match="acts on no pod"):
        mesh({**PARTITION, "kind": "AWSChaos", "spec": {"action": "ec2-stop"}})


def test_another_cluster_is_refused() -> None:
    """What Chaos Mesh would inject elsewhere could neither be resolved nor measured here."""
    with pytest.raises(UsageError, match="acts on another cluster"):
        mesh(changed(PARTITION, remoteCluster="west"))


def test_the_example_can_be_run() -> None:
    """The linter says nothing of it, and it is held for as long as it says."""
    path = Path(__file__).parents[5] / "fixtures" / "chaos" / "partition.yaml"
    (order,) = files.load([path])
    assert (order.name, order.spec.hold) == ("partition", 20.0)
    assert Linter(strict=True).text(path.read_text(), str(path)) == []


@pytest.mark.parametrize("path", sorted(FIXED.glob("*.yaml")), ids=lambda path: path.stem)
def test_the_eight_of_the_handbook_can_be_run(path: Path) -> None:
    """Each comes by the clock, every ten minutes at most, and is run once; something measures its effect, and all that
    it is meant to hit may be hit."""
    (order,) = files.load([path])
    (part,) = MeshObject.of(order).parts
    assert (part.host, order.spec.hold >= 30) == ("", True)
    assert order.spec.limit == 100 or part.spec["mode"] == "one"
    assert order.spec.manifest is not None
    none: Any = None  # a cluster is not asked for anything here
    container = {"name": "web", "ports": [{"containerPort": 8080}]}
    hit = {
        "metadata": {"name": "web-0", "namespace": "default", "uid": "1"},
        "spec": {"containers": [container]},
    }
    assert order.spec.manifest.measure or effects.meter(none, part, [hit])


def test_files_hold_both_kinds_and_every_mistake_is_reported(tmp_path: Path) -> None:
    """One file may hold objects of Chaos Mesh and experiments of this project; what the linter finds is told with its
    line beside everything else, and nothing is given back."""
    good = tmp_path / "good.yaml"
    own = {
        "apiVersion": "k8sha.dev/v1",
        "kind": "K8shaExperiment",
        "metadata": {"name": "own"},
        "spec": {"action": "delete", "pods": {"namespaces": ["shop"]}},
    }
    good.write_text(yaml.safe_dump_all([PARTITION, own]))
    assert [(o.name, o.spec.block) for o in files.load([good], hold="3s")] == [
        ("cut", "manifest"),
        ("own", "pods"),
    ]
    bad = tmp_path / "bad.yaml"
    bad.write_text(
        yaml.safe_dump_all(
            [{**PARTITION, "spec": {**PARTITION["spec"], "scheduler": {"cron": "@every 1m"}}}]
        )
    )
    other = tmp_path / "other.yaml"
    other.write_text(yaml.safe_dump({**own, "spec": {"action": "explode"}}))
    with pytest.raises(FileProblems) as caught:
        files.load([bad, other])
    text = str(caught.value)
    assert "CHL-" in text
    assert "bad.yaml" in text
    assert "other.yaml" in text


@pytest.mark.parametrize(
    "spec",
    [
        5,
        {"templates": 5},
        {
            "templates": [5, {"name": "all", "children": 5, "schedule": 5, "deadline": 5}],
            "entry": "all",
        },
        {
            "templates": [{"name": "all", "templateType": "Serial", "children": ["all"]}],
            "entry": "all",
        },
        {**WORKFLOW["spec"], "templates": [5, *WORKFLOW["spec"]["templates"]]},
    ],
)
def test_what_has_no_structure_is_reported_and_not_tripped_over(tmp_path: Path, spec: Any) -> None:
    """The linter's words are all that is heard of it."""
    path = tmp_path / "wrong.yaml"
    path.write_text(yaml.safe_dump({**WORKFLOW, "spec": spec}))
    with pytest.raises(FileProblems, match="CHL-"):
        files.load([path])
