"""An update that hangs on its image: what is changed, what is seen of it, and what is made of that."""

from __future__ import annotations

from contextlib import nullcontext
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.availability.disruptions import rolling_update, rollouts
from pytest_k8sha.clusters.cleanup.undo_names import IMAGES
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults import unpullable_image
from pytest_k8sha.experiments.faults.trial import trial
from pytest_k8sha.experiments.probes.cluster_health import state_recorder
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import ClusterState, PodState
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
from pytest_k8sha.experiments.undo_handlers import WAYS
from tests.unit.workload_sample import inventory, service, workload

BACK_OFF = "ImagePullBackOff: Back-off pulling image"
FIRST = {
    "name": "web",
    "image": "web:2",
    "securityContext": {"runAsNonRoot": True},
    "resources": {"limits": {"memory": "64Mi"}},
}


def without_requests(_: Any, frontends: Any, __: Any) -> Any:
    """A trial whose clients have no objective, so that only the rollouts are judged."""
    return trial([(front, nullcontext(ignored_source())) for front in frontends])


def ignored_source() -> Source:
    source = Source("web", list, rate=20, timeout=2)
    source.halt()
    return source


class World:
    """A cluster with one Deployment of two replicas. ``left`` of them stay while an update hangs; a new pod is then in
    ``trouble``."""

    def __init__(self, left: int = 2, trouble: str = "") -> None:
        self.left, self.trouble = left, trouble
        self.initial = ["migrate"]
        self.refuses: ApiError | None = None
        self.hung = False
        self.client = SimpleNamespace(
            discovery=SimpleNamespace(preferred=None), request=self._request
        )
        self.guard = SimpleNamespace(journal=None)

    def resource(self, *_: str) -> Any:
        kind = SimpleNamespace(path=lambda *names: "/".join(names))
        return SimpleNamespace(kind=kind, get=self._get, find=self._get, patch=self._patch)

    def _get(self, name: str, namespace: str) -> dict[str, Any]:
        assert (namespace, name) == ("shop", "web")
        status = {
            "observedGeneration": 1,
            "replicas": 2,
            "updatedReplicas": 2,
            "readyReplicas": 2,
            "availableReplicas": 2,
        }
        pod = {"containers": [FIRST, {"name": "log", "image": "log:1"}]}
        if self.initial:
            pod["initContainers"] = [{"name": name} for name in self.initial]
        spec = {"replicas": 2, "template": {"spec": pod}}
        return {
            "kind": "Deployment",
            "metadata": {"name": name, "generation": 1},
            "spec": spec,
            "status": status,
        }

    def _request(self, _: str, path: str, *, body: dict[str, Any], content_type: str) -> None:
        assert path == "shop/web"
        self._patch("web", body, "shop", content_type=content_type)

    def _patch(self, _: str, body: dict[str, Any], __: str, *, content_type: str) -> None:
        assert content_type == unpullable_image.STRATEGIC
        if self.refuses:
            raise self.refuses
        pod = body["spec"]["template"]["spec"]
        [ours] = pod.pop("initContainers")
        if ours == {"name": unpullable_image.INIT_CONTAINER, "$patch": "delete"}:
            self.initial.remove(unpullable_image.INIT_CONTAINER)
        else:
            assert ours == {
                **FIRST,
                "name": unpullable_image.INIT_CONTAINER,
                "image": unpullable_image.UNPULLABLE_IMAGE,
            }
            self.initial = [one["name"] for one in pod.pop("$setElementOrder/initContainers")]
            self.hung = True
        assert pod == {}, "the user's own containers are left alone"

    def look(self, *_: Any) -> ClusterState:
        asked, hangs = clock.now(), unpullable_image.INIT_CONTAINER in self.initial[:1]
        # Those that had to go come back under other names.
        names = [f"old-{n}" for n in range(self.left if self.hung else 2)]
        names += [f"again-{n}" for n in range(2 - len(names))] if self.hung and not hangs else []
        pods = [self._pod(name) for name in names] + (
            [self._pod("new", self.trouble)] if hangs else []
        )
        return ClusterState(asked, clock.now(), {pod.uid: pod for pod in pods}, {})

    def _pod(self, name: str, trouble: str = "") -> PodState:
        ready = name != "new"
        return PodState(
            name,
            "shop",
            name,
            "a",
            "u-web",
            ready=ready,
            leaving=False,
            restarts=0,
            address="",
            trouble=trouble,
        )


@pytest.mark.parametrize(
    ("left", "trouble", "verdict", "says"),
    [
        (2, BACK_OFF, Verdict.PASSED, "2 of 2"),
        (1, "ErrImagePull: no such host", Verdict.PASSED, "1 of 2"),
        (0, BACK_OFF, Verdict.FAILED, "0 of 2"),
        (2, "Unschedulable: no room", Verdict.INCONCLUSIVE, "Unschedulable: no room"),
        (2, "", Verdict.INCONCLUSIVE, "no pod reports a reason"),
    ],
)
def test_the_old_replicas_serve_on(
    left: int, trouble: str, verdict: Verdict, says: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """While a new pod really waits for its image. One that waits for something else proves nothing; the way back is
    tried in any case, and over though the old replicas are still there."""
    world, judge = World(left, trouble), Judge()
    cluster = staged(world, monkeypatch)
    web = workload(replicas=2, selector={"matchLabels": {"app": "web"}})
    within = 30.0 if verdict is not Verdict.INCONCLUSIVE else 0.5
    found = inventory(web, services=[service(clusterIP="10.96.0.7")])
    rolling_update.check_unpullable_image(
        cluster, found, {"image": TrialThreshold("", within, "a test")}, judge
    )
    stayed, back = (f for f in judge.findings if f.subject == "Deployment shop/web")
    assert stayed.verdict is verdict, stayed
    assert says in stayed.seen
    if verdict is Verdict.FAILED:
        assert (stayed.code, trouble in stayed.seen) == ("no-ready-replica", True)
    assert back.verdict is Verdict.PASSED, back
    assert (world.hung, world.initial) == (True, ["migrate"])


def staged(world: World, monkeypatch: pytest.MonkeyPatch) -> Any:
    """The cluster, with looks at it, and without its lock."""
    monkeypatch.setattr(state_recorder, "look", world.look)
    monkeypatch.setattr(state_recorder, "POLL_INTERVAL", 0.02)
    monkeypatch.setattr(rolling_update, "MIN_STALL_SECONDS", 0.1)
    monkeypatch.setattr(rolling_update, "service_trial", without_requests)
    monkeypatch.setattr(rollouts, "ClusterLock", lambda *_: nullcontext())
    return world


def refusal(status: int) -> ApiError:
    return ApiError(
        status,
        reason="Forbidden",
        message="images come from our registry",
        method="PATCH",
        path="/web",
    )


def test_a_policy_that_refuses_leaves_the_deployment_open(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its own words are told, its users are not said to have been served during an update, and there is nothing to take
    back, which would be refused as well."""
    world, judge = World(), Judge()
    world.refuses = refusal(403)
    web = workload(replicas=2, selector={"matchLabels": {"app": "web"}})
    found = inventory(web, services=[service(clusterIP="10.96.0.7")])
    thresholds = dict.fromkeys(("image", "update"), TrialThreshold("", 1.0, "a test"))
    for check in (rolling_update.check_unpullable_image, rolling_update.check_rollout):
        judge = Judge()
        check(staged(world, monkeypatch), found, thresholds, judge)
        assert judge.conclude()[0] is Verdict.INCONCLUSIVE
        [open_, users] = judge.findings
        assert (open_.subject, open_.verdict) == ("Deployment shop/web", Verdict.INCONCLUSIVE)
        assert "images come from our registry" in open_.seen
        assert users.verdict is Verdict.NOT_EVALUATED


def test_one_that_cannot_be_taken_back_holds_up_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    """All are tried; the one that failed is named, and tried again on the way out."""
    world, tried = World(), list[str]()
    cluster = staged(world, monkeypatch)

    def back(name: str) -> None:
        tried.append(name)
        if tried == ["web"]:
            raise refusal(500)

    updates = rollouts.RolloutManager(cluster, [], seconds=1.0)
    with updates:
        for name in ("web", "log"):
            updates._changed[name] = (rollouts.Rollout(workload(name)), 0, partial(back, name))
        with pytest.raises(EnvironmentFailure, match="Deployment shop/web: PATCH /web"):
            updates.roll_back()
    assert tried == ["web", "log", "web"]


def test_a_release_that_came_meanwhile_stays() -> None:
    """Only the run's own container is taken out; a second time nothing is changed, nor is there anything to do without
    the Deployment, or without any init container."""
    world = World()
    cluster: Any = world
    world.initial = ["new", unpullable_image.INIT_CONTAINER]
    way = {"name": "web", "namespace": "shop"}
    WAYS[IMAGES](cluster, way)
    assert world.initial == ["new"]
    world.initial = []
    cluster = SimpleNamespace(resource=lambda *_: SimpleNamespace(find=world._get))
    WAYS[IMAGES](cluster, way)
    cluster = SimpleNamespace(resource=lambda *_: SimpleNamespace(find=lambda *_: None))
    WAYS[IMAGES](cluster, way)


def test_a_stateful_set_is_left_alone() -> None:
    """It might never come back from a pod that cannot start: nothing is changed, and the finding says so."""
    judge, nobody = Judge(), SimpleNamespace()
    ledger = workload("ledger", kind="StatefulSet")
    cluster: Any = nobody
    found = inventory(ledger, services=[service("ledger", "ledger", clusterIP="10.96.0.7")])
    rolling_update.check_unpullable_image(
        cluster, found, {"image": TrialThreshold("", 1.0, "a test")}, judge
    )
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED
    assert "for ever" in judge.findings[0].seen


@pytest.mark.parametrize("partition", [1, 3, 5])
def test_a_partitioned_stateful_set_is_skipped(partition: int) -> None:
    """Its rollout is complete although some or all pods were not replaced, which must not count as a pass."""
    strategy = {"rollingUpdate": {"partition": partition}}
    web = workload(kind="StatefulSet", replicas=3, updateStrategy=strategy)
    served = inventory(web, services=[service(clusterIP="10.96.0.7")])
    judge = Judge()

    rolling_update.check_rollout(None, served, {"update": TrialThreshold("", 1.0, "a test")}, judge)

    [finding] = judge.findings
    assert finding.verdict is Verdict.NOT_EVALUATED
    assert "partition" in finding.seen
