"""The engines with a hub: which cluster is the hub, what they ask it for, and the verdicts of their trials."""

from __future__ import annotations

import json
import math
import re
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from pytest_k8sha.checks.failover import federation_trials
from pytest_k8sha.checks.failover.federation_sample import outage
from pytest_k8sha.clusters.capabilities import Capabilities
from pytest_k8sha.core.errors import FileProblems, Inconclusive, NotEvaluated
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation.engines import ClusterOverride, EachMember, known
from pytest_k8sha.experiments.federation.git_engine import GitEngine
from pytest_k8sha.experiments.federation.hub import HubEngine, Placement, members_of
from pytest_k8sha.experiments.federation.plan import Plan, load
from pytest_k8sha.experiments.federation.propagation import Arrival, Order, missing
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.systems.karmada.failover import TAINT_POLICY
from tests.third_party import program

MANUAL = (
    (Path(__file__).parents[4] / "docs" / "multi-cluster.md")
    .read_text()
    .partition("## Federation engines")[2]
)
EXAMPLES = re.findall(r"```yaml\n(.*?)```", MANUAL, re.DOTALL)
OBJECTS = Order("trial", "first", {}).objects
WEST_ONLY = ClusterOverride("west", Key.of(OBJECTS[0]), ("data", "a/b"), "only-in-west")
ENGINES = ["karmada", "kubefed", "ocm", "argo-cd", "flux"]


def engine_of(name: str, hubs: tuple[str, ...] = ("hub",), **plan: Any) -> HubEngine:
    engine_type: Any = known()[name]
    served = {f"kind:{engine_type.hub_resource}": "served"}
    clusters = {
        cluster: SimpleNamespace(
            name=cluster, capabilities=Capabilities(known=served if cluster in hubs else {})
        )
        for cluster in ("hub", "east", "west")
    }
    engine: HubEngine = engine_type(clusters)
    engine.plan, engine.namespace = (
        Plan.model_validate({"source": {"repository": "r", "path": "p"}, **plan}),
        "trial",
    )
    return engine


def test_the_hub_is_the_cluster_that_serves_the_engine_and_is_no_member() -> None:
    engine = engine_of("flux")
    assert (engine.hub.name, list(members_of(engine, engine.clusters))) == ("hub", ["east", "west"])


def test_a_plan_must_choose_between_two_hubs() -> None:
    with pytest.raises(NotEvaluated, match="2 of hub, east, west serve"):
        engine_of("flux", ("hub", "east")).members()
    assert engine_of("flux", ("hub", "east"), hub="east").members() == ["hub", "west"]


@pytest.mark.parametrize("name", ENGINES)
def test_only_the_chosen_cluster_is_named_and_by_its_id(name: str) -> None:
    text = json.dumps(
        engine_of(name, ids={"west": "member2"}).render(OBJECTS, Placement(["west"], [WEST_ONLY]))
    )
    assert ("member2" in text, "only-in-west" in text, "east" in text) == (True, True, False)


@pytest.mark.parametrize("name", ENGINES)
def test_an_override_of_another_cluster_is_not_rendered(name: str) -> None:
    assert "only-in-west" not in json.dumps(
        engine_of(name).render(OBJECTS, Placement(["east"], [WEST_ONLY]))
    )


def test_a_key_with_a_slash_is_escaped_in_a_json_pointer() -> None:
    assert Placement(["west"], [WEST_ONLY]).patch(OBJECTS[0], "west") == [
        ("/data/a~1b", "only-in-west")
    ]


@pytest.mark.parametrize("name", ["ocm", "argo-cd", "flux"])
def test_an_engine_without_weights_says_why(name: str) -> None:
    with pytest.raises(NotEvaluated, match=r"cannot take this trial: .* replicas"):
        engine_of(name).require("weights")


def test_an_engine_that_deploys_from_git_needs_a_source() -> None:
    with pytest.raises(NotEvaluated, match="names no source"):
        engine_of("flux", source=None).render(OBJECTS, Placement(["east"]))


def test_without_a_hub_no_trial_is_evaluated() -> None:
    with pytest.raises(NotEvaluated, match="the engine none has no hub"):
        federation_trials.check_placement(EachMember({}), Judge())


def test_an_existing_cluster_without_commands_is_not_stopped() -> None:
    cluster: Any = SimpleNamespace(
        name="east", state=None, provider=SimpleNamespace(faults=lambda _: None)
    )
    with pytest.raises(NotEvaluated, match="cannot stop cluster east"):
        outage(cluster, Plan())


def test_the_patches_turn_the_documented_folder_into_the_objects(tmp_path: Path) -> None:
    (tmp_path / "objects.yaml").write_text(
        next(text for text in EXAMPLES if "k8sha-trial/objects.yaml" in text)
    )
    patches = GitEngine.patches(OBJECTS, Placement(["west"], [WEST_ONLY]), "west")
    kustomization = {"resources": ["objects.yaml"], "namespace": "trial", "patches": patches}
    (tmp_path / "kustomization.yaml").write_text(json.dumps(kustomization))
    rendered = list(
        yaml.safe_load_all(
            processes.run([program("kubectl"), "kustomize", tmp_path], timeout=120).stdout
        )
    )
    assert (missing(OBJECTS, rendered), rendered[0]["data"]["a/b"]) == ("", "only-in-west")


def test_the_manual_has_a_valid_plan_and_the_policy_of_the_remedy(tmp_path: Path) -> None:
    (tmp_path / "plan.yaml").write_text(EXAMPLES[0])
    assert load(tmp_path / "plan.yaml", ["hub", "east"], known()).outages["east"].lose[1] == "stop"
    assert yaml.safe_load(EXAMPLES[-1]) == TAINT_POLICY


def test_a_plan_cannot_name_a_hub_or_an_outage_outside_the_fleet(tmp_path: Path) -> None:
    (tmp_path / "plan.yaml").write_text("hub: hbu\noutages: {wset: {lose: [a], restore: [b]}}\n")
    with pytest.raises(FileProblems) as caught:
        load(tmp_path / "plan.yaml", ["hub", "west"], ["none"])
    assert [problem.field for problem in caught.value.problems] == ["hub", "outages.wset"]


@pytest.mark.parametrize(
    ("moved", "verdict"),
    [
        (Arrival(Interval(8, 9)), Verdict.PASSED),
        (Arrival(Interval(59, 61)), Verdict.INCONCLUSIVE),
        (Arrival(Interval(61, math.inf), "west has 2"), Verdict.FAILED),
        (Arrival(Interval(61, math.inf), problem="west does not answer"), Verdict.INCONCLUSIVE),
    ],
)
def test_the_recovery_time_is_compared_as_an_interval(moved: Arrival, verdict: Verdict) -> None:
    judge = Judge()
    federation_trials.check_member_loss(
        federation_trials.MemberLoss("east", 60, 300, "enable it", moved, {}), judge
    )
    assert judge.conclude()[0] is verdict
    assert [finding.remedy for finding in judge.findings] == [
        "enable it" if verdict is Verdict.FAILED else ""
    ]


def test_a_return_is_not_judged_if_nothing_moved() -> None:
    loss = federation_trials.MemberLoss("east", 60, 300, "", Arrival(Interval(61, math.inf)), {})
    with pytest.raises(Inconclusive, match="see FLT-FED-003"):
        federation_trials.check_member_return(loss, Judge())
