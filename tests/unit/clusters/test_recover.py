"""What `k8sha recover` does where no cluster is needed to see it."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.recover import pending, recover
from pytest_k8sha.clusters.cleanup.undo import OutOfClusterUndo, Undo
from pytest_k8sha.clusters.cleanup.undo_names import ACTION
from pytest_k8sha.clusters.fleet import Fleet, FleetEntry
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.suites.undo_handlers import WAYS
from tests.beside import served
from tests.unit import kind_fakes

DEAD = ProcessId(2**22 + 1, 1.0)


def settings_in(base: Path) -> Settings:
    return Settings(cache=base / "cache", state=base / "state")


def quiet(_: str) -> None:
    """Nobody looks."""


def kubeconfig(path: Path, server: str) -> Path:
    """A file whose context `c` leads there."""
    context = {"name": "c", "context": {"cluster": "c", "user": "u"}}
    users = [{"name": "u", "user": {"token": "t"}}]
    clusters = [{"name": "c", "cluster": {"server": server}}]
    path.write_text(json.dumps({"clusters": clusters, "contexts": [context], "users": users}))
    return path


def test_a_run_that_goes_on_is_not_touched(tmp_path: Path) -> None:
    """This very process owns the run: it is told as running, and its folder stays."""
    settings = settings_in(tmp_path)
    folder = RunFolder.create(settings)
    (found,) = recover(settings, Registry(), quiet)
    assert (found.run, found.running, found.removed) == (folder.run.id, True, [])
    assert folder.path.is_dir()
    assert pending(settings) == {folder.run.id: True}
    folder.close(clean=True)
    assert recover(settings, Registry(), quiet) == []


def test_objects_on_a_kept_cluster_that_was_ended_are_gone_with_it(tmp_path: Path) -> None:
    """`k8sha down` while a killed run's objects were on the cluster: nothing remains, and the folder goes."""
    settings = settings_in(tmp_path)
    place = settings.runs / "r1"
    journal = Journal(place / "journal.jsonl", run="r1", label="me", owner=DEAD)
    journal.intent("object", cluster="east", path="/api/v1/namespaces/x")
    journal.intent("fault", cluster="east", on="heartbeat of n", member=0)
    journal.close(clean=False)
    (found,) = recover(settings, Registry(), quiet, dry_run=True)
    assert place.exists()
    (found,) = recover(settings, Registry(), quiet)
    assert found.removed == ["objects on cluster east: the cluster itself is gone"]
    assert found.remains == []
    assert not place.exists()


def test_a_folder_that_is_being_made_is_left_for_a_minute(tmp_path: Path) -> None:
    """A run that begins at this moment has a folder without an owner yet; an old one is rubbish."""
    settings = settings_in(tmp_path)
    part = settings.runs / ".r2.part"
    part.mkdir(parents=True)
    assert [one.running for one in recover(settings, Registry(), quiet)] == [True]
    os.utime(part, (1, 1))
    assert [one.running for one in recover(settings, Registry(), quiet)] == [False]
    assert not part.exists()


def test_a_damaged_journal_does_not_stop_the_clean_up(tmp_path: Path) -> None:
    """A journal that is no journal has no owner: its folder is removed, and the others are looked at."""
    settings = settings_in(tmp_path)
    for name in ("r1", "r2"):
        (settings.runs / name).mkdir(parents=True)
        (settings.runs / name / "journal.jsonl").write_bytes(b"\0\0{{{")
    assert [one.remains for one in recover(settings, Registry(), quiet)] == [[], []]
    assert list(settings.runs.iterdir()) == []


def test_a_recovering_process_does_not_end_itself(tmp_path: Path) -> None:
    """A process may have joined a run to look at it; when the run is dead and it recovers it, it goes on."""
    settings = settings_in(tmp_path)
    Journal(settings.runs / "r1" / "journal.jsonl", run="r1", label="me", owner=DEAD).close(
        clean=False
    )
    Journal(
        settings.runs / "r1" / "journal-looker.jsonl", run="r1", label="me", owner=ProcessId.own()
    ).close(clean=False)
    (found,) = recover(settings, Registry(), quiet)
    assert (found.removed, found.remains) == ([], [])
    assert recover(settings, Registry(), quiet) == []


def test_the_keys_of_a_killed_probe_are_removed(tmp_path: Path) -> None:
    """It removes them itself when its run dies; when both were killed at once they lie outside of the run's folder."""
    settings = settings_in(tmp_path)
    folder = tmp_path / "k8sha-probe-x"
    folder.mkdir()
    (folder / "order.json").write_text('{"headers": {"Authorization": "…"}}')
    journal = Journal(settings.runs / "r1" / "journal.jsonl", run="r1", label="me", owner=DEAD)
    number = journal.intent("process", place=str(folder), role="probe")
    journal.made(number, pid=DEAD.pid, created=DEAD.created)
    journal.close(clean=False)
    recover(settings, Registry(), quiet, dry_run=True)
    assert folder.exists()
    (found,) = recover(settings, Registry(), quiet)
    assert found.remains == []
    assert not folder.exists()


def test_an_engine_that_does_not_answer_makes_no_cluster_gone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The daemon of Docker is down, or this user may not ask it: what a killed run left on a kept kind cluster remains,
    and so does the journal that knows of it. When it answers that no container is there, all is gone."""
    fakes = kind_fakes.install(tmp_path / "bin", monkeypatch)
    settings = settings_in(tmp_path)
    kept = settings.fleets / "east"
    kept.mkdir(parents=True)
    ClusterState(
        "east",
        "kind",
        str(kept),
        "",
        made=True,
        details={"cluster": "k8sha-east-1", "engine": "docker"},
    ).save()
    place = settings.runs / "r1"
    journal = Journal(place / "journal.jsonl", run="r1", label="me", owner=DEAD)
    journal.intent("object", cluster="east", path="/api/v1/namespaces/x")
    journal.intent("fault", cluster="east", on="Node n", undo=[])
    journal.close(clean=False)
    fakes.switch("down")
    (found,) = recover(settings, Registry(), quiet)
    assert found.removed == []
    assert [one.partition(":")[0] for one in found.remains] == [
        "faults on cluster east",
        "objects on cluster east",
    ]
    assert "Cannot connect to the Docker daemon" in found.remains[0]
    assert place.exists()
    (fakes.state / "down").unlink()
    (found,) = recover(settings, Registry(), quiet)
    assert (found.removed, found.remains) == (
        ["objects on cluster east: the cluster itself is gone"],
        [],
    )
    assert not place.exists()


def test_what_a_plan_took_is_given_back_when_the_cluster_is_gone(tmp_path: Path) -> None:
    """A rule of the host's firewall outlives the clusters that the run made. A way back that fails remains, with what
    to do if the cluster took it along."""
    settings = settings_in(tmp_path)
    folder = settings.runs / "r1"
    place = folder / "clusters" / "east"
    place.mkdir(parents=True)
    ClusterState("east", "local", str(place), "", made=True).save()
    journal = Journal(folder / "journal.jsonl", run="r1", label="me", owner=DEAD)
    (folder / "fleet.json").write_text(
        json.dumps({"clusters": {"east": FleetEntry(str(place)).as_dict()}})
    )
    cluster = Fleet.open(RunFolder(folder, Run("r1", "me", 0), DEAD, journal), Registry())["east"]
    assert undo.begin(cluster, "Node n", [Undo("PATCH", "/api/v1/nodes/n")]) == 0
    for name, program in (("path", ["touch", "there"]), ("workload", ["cat", "needed"])):
        way = {"of": ACTION, "action": program, "folder": str(tmp_path)}
        undo.begin(cluster, f"{name} of east", undo_spec=way, outlives_cluster=True)
    journal.close(clean=False)
    (found,) = recover(settings, Registry(), quiet, ways=WAYS)
    assert found.removed == ["fault on path of east of cluster east"]
    (remains,) = found.remains
    assert "cat exited with code 1" in remains
    assert f"delete {folder}" in remains
    assert (tmp_path / "there").exists()
    (tmp_path / "needed").touch()
    (found,) = recover(settings, Registry(), quiet, ways=WAYS)
    assert (found.remains, folder.exists()) == ([], False)


def test_a_cluster_that_was_cut_off_is_reached_again(tmp_path: Path) -> None:
    """The cluster does not answer: the network comes back all the same, by the plan, before anything is asked of the
    API; and what needs all of it comes last."""
    settings, done = settings_in(tmp_path), tmp_path / "done"
    place = settings.runs / "r1" / "clusters" / "east"
    place.mkdir(parents=True)
    config = kubeconfig(place / "config", "http://127.0.0.1:9")
    ClusterState("east", "context", str(place), str(config), "c").save()
    journal = Journal(settings.runs / "r1" / "journal.jsonl", run="r1", label="me", owner=DEAD)

    def fault(on: str, **more: Any) -> None:
        journal.intent("fault", cluster="east", uid="u", on=on, undo=[], **more)

    def note(way: Mapping[str, Any]) -> None:
        assert done.exists()
        done.write_text(f"{done.read_text()} {way['word']}")

    fault("records", undo_spec={"of": "last", "word": "records"})
    fault("users", undo_spec={"of": "last", "word": "users"})
    fault(
        "the path", undo_spec={"of": ACTION, "action": ["touch", "done"], "folder": str(tmp_path)}
    )
    fault("a label")
    journal.close(clean=False)
    (found,) = recover(
        settings, Registry(), quiet, ways={**WAYS, "last": OutOfClusterUndo(note, last=True)}
    )
    assert found.removed == [
        f"fault on {on} of cluster east" for on in ("the path", "users", "records")
    ]
    assert done.read_text() == " users records"
    (remains,) = found.remains
    assert remains.startswith("fault on a label of cluster east")


def test_a_fault_is_undone_although_the_handlers_of_a_system_cannot_be_loaded(
    tmp_path: Path,
) -> None:
    class WithBrokenSystem(dict):
        def __len__(self):
            raise ImportError("a broken system")

    settings = settings_in(tmp_path)
    place = settings.runs / "r1" / "clusters" / "east"
    place.mkdir(parents=True)
    ClusterState(
        "east", "context", str(place), str(kubeconfig(place / "config", "http://127.0.0.1:9")), "c"
    ).save()
    journal = Journal(settings.runs / "r1" / "journal.jsonl", run="r1", label="me", owner=DEAD)
    way = {"of": ACTION, "action": ["touch", "done"], "folder": str(tmp_path)}
    journal.intent("fault", cluster="east", uid="u", on="the path", undo=[], way=way)
    journal.close(clean=False)
    recover(settings, Registry(), quiet, ways=WithBrokenSystem({ACTION: WAYS[ACTION]}))
    assert (tmp_path / "done").exists()


@pytest.mark.parametrize(
    ("lost", "said"),
    [(False, "unknown provider"), (True, "no cluster is described by")],
    ids=["plugin", "lost"],
)
def test_a_run_that_cannot_be_recovered_does_not_stop_the_others(
    tmp_path: Path, lost: bool, said: str
) -> None:
    """Its cluster is of a provider that a plugin brought, or a loss of power took the file that describes it."""
    settings = settings_in(tmp_path)
    for name in ("r1", "r2"):
        journal = Journal(settings.runs / name / "journal.jsonl", run=name, label="me", owner=DEAD)
        if name == "r2":
            place = settings.runs / name / "clusters" / "east"
            place.mkdir(parents=True)
            ClusterState("east", "mine", str(place), "", made=True).save()
            if lost:
                (place / "cluster.json").write_text("")
            journal.intent("cluster", cluster="east", provider="mine", place=str(place))
        journal.close(clean=False)
    newer, older = recover(settings, Registry(), quiet)
    (remains,) = newer.remains
    assert said in remains
    assert (settings.runs / "r2").exists()
    assert (older.run, older.remains, (settings.runs / "r1").exists()) == ("r1", [], False)


class Named(BaseHTTPRequestHandler):
    """An API server that says which cluster it is of."""

    def do_GET(self) -> None:
        text = json.dumps({"metadata": {"name": "kube-system", "uid": "the new one"}}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *args: object) -> None: ...


def test_a_fault_on_a_kept_cluster_that_was_made_anew_is_gone_with_the_old_one(
    tmp_path: Path,
) -> None:
    """`k8sha down` and `k8sha up` after a run was killed: nothing is sent to the new cluster, and nothing remains."""
    settings = settings_in(tmp_path)
    kept, place = settings.fleets / "east", settings.runs / "r1"
    kept.mkdir(parents=True)
    provider: Any = SimpleNamespace(name="mine", gone=lambda _: False, faults=lambda _: None)
    with served(ThreadingHTTPServer(("127.0.0.1", 0), Named)) as server:
        config = kubeconfig(kept / "config", f"http://127.0.0.1:{server.server_port}")
        ClusterState("east", "mine", str(kept), str(config), "c", made=True).save()
        journal = Journal(place / "journal.jsonl", run="r1", label="me", owner=DEAD)
        undoing = {"method": "PATCH", "path": "/api/v1/nodes/n", "body": {}}
        journal.intent("fault", cluster="east", uid="the old one", on="Node n", undo=[undoing])
        journal.close(clean=False)
        (found,) = recover(settings, Registry([provider]), quiet)
    assert found.remains == []
    assert not place.exists()
