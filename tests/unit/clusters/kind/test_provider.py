"""What the kind provider does when commands are missing, fail, or leave something behind (with commands that are not
the real ones; tests/kind has those)."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.cleanup.recover import recover
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.kind import frozen_cgroups, node_image, preflight, provider
from pytest_k8sha.clusters.providers.kind.command import Kind
from pytest_k8sha.clusters.providers.kind.creation_progress import CreationProgress
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.kind.faults import KindFaults
from pytest_k8sha.clusters.providers.kind.provider import MARK_FILE, KindProvider
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.core.errors import EnvironmentFailure, ProgramFailed, StartFailed, UsageError
from pytest_k8sha.core.settings import Settings
from tests.unit import kind_fakes
from tests.unit.kind_fakes import Fakes


@pytest.fixture
def fakes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fakes:
    return kind_fakes.install(tmp_path / "bin", monkeypatch)


def half_made(tmp_path: Path, cluster: str = "k8sha-east-1") -> ClusterState:
    """What `k8sha recover` knows of a cluster whose maker was killed."""
    place = tmp_path / "place"
    place.mkdir()
    (place / MARK_FILE).write_text(json.dumps({"cluster": cluster, "engine": "docker"}))
    (place / "kubeconfig").write_text("{}")
    return ClusterState("east", "kind", str(place), "", made=True)


def test_everything_missing_is_said_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Neither kind nor an engine: one error names both, each with its remedy, and nothing is begun."""
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("KIND_EXPERIMENTAL_PROVIDER", raising=False)
    request = kind_fakes.order(tmp_path)
    with pytest.raises(EnvironmentFailure) as error:
        KindProvider().create(request)
    for text in (
        "kind: not on PATH",
        "container engine",
        "docker: no such command",
        "install kind",
        "install Docker",
    ):
        assert text in str(error.value)
    assert not list(request.place.iterdir())


def test_an_engine_that_does_not_answer(fakes: Fakes) -> None:
    """An engine whose command is there and whose daemon is not: its own words are shown."""
    fakes.switch("down")
    need = next(need for need in preflight.preflight("docker") if need.what == "container engine")
    assert not need.ok
    assert "Cannot connect to the Docker daemon" in need.detail


def test_only_the_download_may_outlast_the_timeout(fakes: Fakes, tmp_path: Path) -> None:
    fakes.switch("slow", "echo ' • Preparing nodes x ...'; sleep 3")
    files = {name: tmp_path / name for name in ("kubeconfig", "config", "log")}

    with pytest.raises(ProgramFailed):
        Kind(Engine("docker")).create("east", image="", timeout=1.5, **files)


def test_a_machine_that_has_all(fakes: Fakes) -> None:
    """Command, engine, disk and cgroup version are looked at, and say what was seen."""
    found = {need.what: need for need in preflight.preflight()}
    assert found["kind"].ok
    assert "kind v0.0.1" in found["kind"].detail
    assert found["container engine"].detail == "docker answers"
    assert found["cgroup version"].ok
    assert "MiB free" in found["disk"].detail


def test_low_limits_are_reported_and_do_not_stop(tmp_path: Path) -> None:
    """The first cluster starts below kind's inotify limits, so they are a remark with its remedy, no refusal."""
    (tmp_path / "max_user_watches").write_text("8192\n")
    (tmp_path / "max_user_instances").write_text("512\n")
    watches, instances = preflight._inotify(tmp_path)
    assert (watches.ok, watches.needed, instances.ok) == (False, False, True)
    assert watches.remedy == "sysctl -w fs.inotify.max_user_watches=524288"


def test_cgroup_v1_is_reported(fakes: Fakes) -> None:
    """Kubelets since 1.35 refuse cgroup v1 unless told otherwise: a remark names a version that starts."""
    (fakes.folder / "info").write_text('{"CgroupVersion": "1"}')
    need = next(need for need in preflight.preflight() if need.what == "cgroup version")
    assert (need.ok, need.needed) == (False, False)
    assert "kubernetes=1.34" in need.remedy


@pytest.mark.parametrize(
    ("info", "cgroup", "ok"),
    [
        ({"SecurityOptions": ["name=seccomp", "name=rootless"]}, "2", True),
        ({"SecurityOptions": ["name=rootless"]}, "1", False),
        ({"host": {"security": {"rootless": True}}}, "1", False),
        ({"host": {"security": {"rootless": False}}}, "1", None),
        ({"SecurityOptions": None}, "1", None),
    ],
)
def test_an_engine_without_root_wants_cgroup_v2(
    info: dict[str, object], cgroup: str, ok: bool | None
) -> None:
    """Docker and Podman tell it in their own ways; with cgroup v1 no cluster can be made, and that is said before."""
    found = preflight._rootless(info, cgroup)
    assert [need.ok for need in found] == ([] if ok is None else [ok])
    assert all(need.needed for need in found)


def test_the_engine_is_the_one_that_kind_uses(
    fakes: Fakes, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An engine named by kind's own variable is used or reported, never replaced by another."""
    assert Engine.find().name == "docker"
    monkeypatch.setenv("KIND_EXPERIMENTAL_PROVIDER", "podman")
    with pytest.raises(EnvironmentFailure, match="podman: no such command"):
        Engine.find()
    assert Engine.find("docker").environment["KIND_EXPERIMENTAL_PROVIDER"] == "docker"


def test_a_creation_that_fails_leaves_nothing(fakes: Fakes, tmp_path: Path) -> None:
    """The error has kind's words and the nodes' logs; containers, kubeconfig and mark are gone."""
    fakes.switch("fails", "ERROR: failed to init node with kubeadm")
    request = kind_fakes.order(tmp_path)
    with pytest.raises(StartFailed) as error:
        KindProvider().create(request)
    assert "failed to init node" in str(error.value)
    assert "kubelet has stopped" in str(error.value)
    assert fakes.containers == []
    assert not (request.place / MARK_FILE).exists()
    assert len(fakes.calls("kind create")) == 1


def test_the_steps_of_kind_are_reported(fakes: Fakes, tmp_path: Path) -> None:
    """Each is reported once, without its emoji."""
    fakes.switch(
        "fails",
        " • Preparing nodes 📦 📦   ...\n ✓ Preparing nodes 📦\n • Installing CNI 🔌  ...\n",
    )
    lines: list[str] = []
    request = replace(kind_fakes.order(tmp_path), progress=lines.append)

    with pytest.raises(StartFailed):
        KindProvider().create(request)

    assert lines.count("preparing nodes") == lines.count("installing CNI") == 1


def test_a_long_step_of_kind_reports_its_duration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The steps of an earlier attempt, and a line that is only partly written, are not reported."""
    monkeypatch.setattr("pytest_k8sha.clusters.providers.local.progress.EVERY", 0.0)
    earlier = " • Installing CNI 🔌  ...\n".encode()
    log = tmp_path / "log"
    log.write_bytes(earlier + " • Preparing nodes 📦  ...\n • Writ".encode())
    lines: list[str] = []
    steps = CreationProgress(log, len(earlier), lines.append)

    steps.report()
    steps.report()

    start, *durations = lines
    assert start == "preparing nodes"
    assert [line.startswith(f"{start}: ") for line in durations] == [True, True]


def test_a_node_image_that_cannot_be_pulled_is_the_cause(fakes: Fakes, tmp_path: Path) -> None:
    """The error names the image and the option, whatever else is doubtful on this machine."""
    (fakes.folder / "info").write_text('{"CgroupVersion": "1"}')
    fakes.switch(
        "fails",
        'ERROR: failed to create cluster: failed to pull image "node:1": command "docker pull node:1" failed with '
        "error: exit status 1\nCommand Output: no such host\n",
    )
    with pytest.raises(
        StartFailed, match="the node image node:1 could not be pulled: no such host"
    ) as error:
        KindProvider().create(kind_fakes.order(tmp_path))
    assert error.value.remedy.endswith("image=IMAGE")


def test_a_creation_that_lost_a_race_is_tried_again(fakes: Fakes, tmp_path: Path) -> None:
    """Where kind is known to race, it is run a second time, and not a third."""
    fakes.switch("fails", "ERROR: failed to lock config file: open kubeconfig.lock: file exists")
    with pytest.raises(StartFailed, match="failed to lock"):
        KindProvider().create(kind_fakes.order(tmp_path))
    assert len(fakes.calls("kind create")) == 2
    assert fakes.containers == []


def test_the_environment_names_the_node_image(
    fakes: Fakes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A CI does so for every cluster of a job; a cluster that names its own image keeps that."""
    fakes.switch("fails", "no")
    monkeypatch.setenv("K8SHA_NODE_IMAGE", "node:ci")
    for index, options in enumerate([{}, {"image": "node:own"}]):
        (tmp_path / str(index)).mkdir()
        with pytest.raises(StartFailed):
            KindProvider().create(kind_fakes.order(tmp_path / str(index), **options))
    images = [call.partition("--image ")[2].split()[0] for call in fakes.calls("kind create")]
    assert images == ["node:ci", "node:own"]


def test_the_name_is_unique_and_fits_a_host_name(fakes: Fakes, tmp_path: Path) -> None:
    """Kind's clusters share one engine: each gets a name of its own, written down before kind is called."""
    fakes.switch("fails", "no")
    names = set()
    for index in range(2):
        (tmp_path / str(index)).mkdir()
        with pytest.raises(StartFailed):
            KindProvider().create(kind_fakes.order(tmp_path / str(index)))
    for call in fakes.calls("kind create"):
        names.add(call.split()[4])
        assert call.split()[4].startswith("k8sha-east-")
        assert len(f"{call.split()[4]}-control-plane") <= 63
        assert "--kubeconfig" in call
    assert len(names) == 2


def test_a_flaky_delete_falls_back_to_the_engine(fakes: Fakes, tmp_path: Path) -> None:
    """`kind delete` fails twice; the containers are removed by their label, with their volumes, and no error is
    raised. A second deletion finds nothing to do."""
    fakes.switch("flaky")
    fakes.switch("k8sha-east-1.worker")
    fakes.switch("k8sha-east-10.worker")
    state = half_made(tmp_path)
    KindProvider().delete(state)
    assert fakes.containers == ["k8sha-east-10.worker"], (
        "a cluster whose name only begins alike is not touched"
    )
    assert len(fakes.calls("kind delete")) == 2
    assert fakes.calls("docker rm -f -v")
    assert not list(Path(state.place).iterdir())
    KindProvider().delete(state)
    assert len(fakes.calls("kind delete")) == 2


def test_what_cannot_be_removed_is_reported(fakes: Fakes, tmp_path: Path) -> None:
    """Containers that stay are an error with their names and the command; the mark stays for the next try."""
    fakes.switch("flaky")
    fakes.switch("k8sha-east-1.worker")
    fakes.switch("stuck", "k8sha-east-1.worker")
    state = half_made(tmp_path)
    with pytest.raises(EnvironmentFailure, match=r"docker rm -f -v k8sha-east-1\.worker"):
        KindProvider().delete(state)
    assert (Path(state.place) / MARK_FILE).exists()


@pytest.mark.parametrize("kept", [False, True])
def test_what_a_failed_start_leaves_is_not_forgotten(
    fakes: Fakes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kept: bool
) -> None:
    """Its containers stay for now: the end of the run tries again and tells it, and `k8sha recover` can remove them."""
    settings, registry = Settings(cache=tmp_path / "cache", state=tmp_path / "state"), Registry()
    monkeypatch.setattr(provider.secrets, "token_hex", lambda _: "1")
    for switch in ("fails", "flaky"):
        fakes.switch(switch, "no")
    fakes.switch("stuck", "k8sha-east-1.k8sha-east-1-control-plane")
    keeper, spec = (
        ClusterProvisioner(settings, registry, lambda _: None),
        from_options(["east=kind"], registry),
    )
    folder = RunFolder.create(settings)
    with pytest.raises(StartFailed, match="cannot be removed"):
        keeper.keep(spec) if kept else keeper.provide(folder, spec)
    assert [one.cluster for one in keeper.dismiss(folder)] == ([] if kept else ["east"])
    (fakes.state / "stuck").unlink()
    # As if this process were gone.
    monkeypatch.setattr("pytest_k8sha.clusters.cleanup.recover.is_running", lambda _: False)
    monkeypatch.setattr("pytest_k8sha.clusters.cleanup.run_recovery.is_running", lambda _: False)
    assert not any(run.remains for run in recover(settings, registry, lambda _: None))
    assert fakes.containers == []


def test_without_a_mark_nothing_is_deleted(fakes: Fakes, tmp_path: Path) -> None:
    """A journal says that a cluster was being made, but its folder has no mark, as when an existing cluster was
    being adopted: no command is run."""
    fakes.switch("dev.worker")
    KindProvider().delete(ClusterState("dev", "kind", str(tmp_path), "", made=True))
    assert fakes.calls("") == []
    assert fakes.containers == ["dev.worker"]


def test_an_adopted_cluster_is_never_deleted(fakes: Fakes, tmp_path: Path) -> None:
    """A state that was not made is not deleted, whatever else its folder holds."""
    fakes.switch("dev.worker")
    state = half_made(tmp_path, "dev")
    KindProvider().delete(
        ClusterState("dev", "kind", state.place, "", made=False, details={"cluster": "dev"})
    )
    assert fakes.calls("") == []


def test_a_stopped_node_or_a_silent_engine_is_no_dead_cluster(fakes: Fakes, tmp_path: Path) -> None:
    """Nodes that are stopped, as after a start of the machine, do not run and are not gone; an engine that does not
    answer says neither."""
    state = ClusterState(
        "east",
        "kind",
        str(tmp_path),
        "",
        made=True,
        details={"cluster": "k8sha-east-1", "engine": "docker"},
    )

    def seen() -> tuple[bool, bool]:
        return KindProvider().alive(state), KindProvider().gone(state)

    assert seen() == (False, True)
    fakes.switch("k8sha-east-1.worker", "exited")
    assert seen() == (False, False)
    fakes.switch("k8sha-east-1.worker")
    assert seen() == (True, False)
    fakes.switch("down")
    for ask in (KindProvider().alive, KindProvider().gone):
        with pytest.raises(EnvironmentFailure, match="Cannot connect to the Docker daemon"):
            ask(state)


def test_adoption_of_what_is_not_there(fakes: Fakes, tmp_path: Path) -> None:
    """``kind:NAME`` without such a cluster is a usage error with the names that there are."""
    fakes.switch("dev.dev-control-plane")
    with pytest.raises(UsageError, match="did you mean 'dev'"):
        KindProvider().create(kind_fakes.order(tmp_path, argument="dve"))


def test_a_node_that_ends_late_has_ended(fakes: Fakes) -> None:
    """Docker calls it an error when a container takes longer to end than it waits: what counts is that it has ended."""
    fakes.switch("k8sha-east-1.worker")
    KindFaults(Engine("docker"), "k8sha-east-1").stop_heartbeat("k8sha-east-1.worker")
    assert [node.state for node in Engine("docker").nodes("k8sha-east-1")] == ["exited"]


def test_a_cluster_waits_for_what_its_nodes_need() -> None:
    """A new node is ready before the pod that leads from it to services. What has no status yet lacks its pods."""

    def one(name: str, status: dict[str, int], **spec: int) -> dict[str, Any]:
        return {
            "metadata": {"namespace": "kube-system", "name": name},
            "spec": spec,
            "status": status,
        }

    found = {
        "deployments": [
            one("coredns", {"readyReplicas": 2}, replicas=2),
            one("other", {}, replicas=1),
        ],
        "daemonsets": [
            one("agent", {"numberReady": 2, "desiredNumberScheduled": 2}),
            one("kube-proxy", {"numberReady": 1, "desiredNumberScheduled": 2}),
            one("new", {}),
        ],
    }
    client: Any = SimpleNamespace(get=lambda path: {"items": found[path.rpartition("/")[2]]})
    assert provider._unready(client) == [
        "kube-system/other",
        "kube-system/kube-proxy",
        "kube-system/new",
    ]


def test_only_dns_pods_that_are_not_ready_are_probed_again() -> None:
    """Each attempt changes the pod, because the kubelet ignores a patch that changes nothing."""
    pods = [
        {"metadata": {"name": name}, "status": {"conditions": [{"type": "Ready", "status": ready}]}}
        for name, ready in (("ready", "True"), ("starting", "False"))
    ]
    sent = []
    client: Any = SimpleNamespace(
        get=lambda *_, **__: {"items": pods},
        request=lambda _, path, body, **__: sent.append((path, body)),
    )
    provider._request_probes(client)
    provider._request_probes(client)
    assert [path.rpartition("/")[2] for path, _ in sent] == ["starting", "starting"]
    assert sent[0][1] != sent[1][1]


def test_frozen_groups_of_a_container_are_thawed(tmp_path: Path) -> None:
    """What a killed runtime left frozen is thawed; the groups above it, and those of others, are not touched."""
    name = "f" * 64
    states = {
        "docker": "FROZEN",
        f"docker/{name}": "THAWED",
        f"docker/{name}/a": "FROZEN",
        "docker/e": "FROZEN",
    }
    for path, state in states.items():
        (tmp_path / path).mkdir(parents=True, exist_ok=True)
        (tmp_path / path / frozen_cgroups.STATE).write_text(state)
    assert frozen_cgroups.thaw(name, tmp_path) == [
        tmp_path / "docker" / name / "a" / frozen_cgroups.STATE
    ]
    now = {path: (tmp_path / path / frozen_cgroups.STATE).read_text() for path in states}
    assert now == {**states, f"docker/{name}/a": "THAWED"}
    assert frozen_cgroups.thaw(name, tmp_path / "none") == []


@pytest.mark.parametrize(
    ("output", "remedy"),
    [
        ('ERROR: failed to pull image "kindest/node:v1.99.0"', "check the name of the node image"),
        ("kubelet is configured to not run on a host using cgroup v1", "use cgroup v2"),
        ("ERROR: failed to init node with kubeadm", "read the logs"),
    ],
)
def test_the_remedy_of_a_failed_start_is_that_of_its_cause(
    fakes: Fakes, tmp_path: Path, output: str, remedy: str
) -> None:
    """On a machine with cgroup v1, that is blamed only when the kubelet does."""
    (fakes.folder / "info").write_text('{"CgroupVersion": "1"}')
    fakes.switch("fails", output)
    with pytest.raises(StartFailed, match=f"remedy: {remedy}"):
        KindProvider().create(kind_fakes.order(tmp_path))


@pytest.mark.usefixtures("fakes")
@pytest.mark.parametrize(
    ("version", "tag"), [("1.34", "v1.34.10"), ("v1.34.2", "v1.34.2"), ("1.33", "v1.33.0")]
)
def test_a_version_names_the_node_image(version: str, tag: str) -> None:
    """A minor version is the newest patch that the engine has, else the first."""
    assert node_image.for_version(Engine("docker"), version) == f"kindest/node:{tag}"


CONTROL_PLANES = ["ha.ha-control-plane", "ha.ha-control-plane2", "ha.ha-control-plane3"]
LOAD_BALANCER = "ha.ha-external-load-balancer"


@pytest.fixture
def three_control_planes(fakes: Fakes) -> Fakes:
    for name in (*CONTROL_PLANES, LOAD_BALANCER):
        fakes.switch(name)
    return fakes


def test_the_load_balancer_is_no_node(three_control_planes: Fakes) -> None:
    """The start waits for each node to be Ready, and images are copied to each."""
    assert [node.name for node in Engine("docker").nodes("ha")] == CONTROL_PLANES


def test_the_load_balancer_is_removed_with_its_cluster(three_control_planes: Fakes) -> None:
    Engine("docker").remove("ha")

    assert three_control_planes.containers == []


def test_healing_starts_the_load_balancer_and_runs_nothing_in_it(
    three_control_planes: Fakes,
) -> None:
    three_control_planes.switch(LOAD_BALANCER, "exited")

    KindFaults(Engine("docker"), "ha").heal()

    assert three_control_planes.calls("docker start") == [f"docker start {LOAD_BALANCER}"]
    assert not any(LOAD_BALANCER in call for call in three_control_planes.calls("docker exec"))
