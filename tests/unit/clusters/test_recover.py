"""How `k8sha recover` cleans up after killed runs, in the cases that need no cluster."""

from __future__ import annotations

import json
import os
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest

from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.recover import recover
from pytest_k8sha.clusters.cleanup.undo import OutOfClusterUndo, Undo
from pytest_k8sha.clusters.cleanup.undo_names import ACTION
from pytest_k8sha.clusters.fleet_entry import FleetEntry
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.runs import pending
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.experiments.undo_handlers import WAYS
from tests.beside import served, unreachable_url
from tests.unit import kind_fakes

DEAD_PROCESS = ProcessId(2**22 + 1, 1.0)
STARTING_RUN = ".r20260301-120000-00000a.part"
CLUSTER_DELETED = "objects on cluster east: the cluster itself is gone"


@pytest.fixture
def settings(tmp_path):
    return Settings(cache=tmp_path / "cache", state=tmp_path / "state")


@pytest.fixture
def run_folder(settings):
    return settings.runs / "r1"


def run_recover(settings, providers=(), **options):
    return recover(settings, Registry(providers), lambda _message: None, **options)


@contextmanager
def killed_run(folder):
    """Yields the journal of a run that is killed at the end of the block."""
    journal = Journal(folder / "journal.jsonl", run=folder.name, label="me", owner=DEAD_PROCESS)
    yield journal
    journal.close(clean=False)


def kubeconfig(path, server):
    """Writes a kubeconfig whose context `c` points to ``server``."""
    context = {"name": "c", "context": {"cluster": "c", "user": "u"}}
    users = [{"name": "u", "user": {"token": "t"}}]
    clusters = [{"name": "c", "cluster": {"server": server}}]
    path.write_text(json.dumps({"clusters": clusters, "contexts": [context], "users": users}))
    return path


def save_cluster(parent, provider, server=None, **fields):
    """Saves the state of the cluster east, and returns its folder."""
    folder = parent / "east"
    folder.mkdir(parents=True)

    if server:
        config = kubeconfig(folder / "config", server)
        ClusterState("east", provider, str(folder), str(config), "c", **fields).save()
    else:
        ClusterState("east", provider, str(folder), "", **fields).save()
    return folder


def undo_command(folder, *command):
    return {"of": ACTION, "action": list(command), "folder": str(folder)}


def journal_fault(journal, target, undo_spec=None):
    fields = {"way": undo_spec} if undo_spec else {}
    journal.intent("fault", cluster="east", uid="u", on=target, undo=[], **fields)


def test_a_run_in_progress_is_not_touched(settings, request):
    folder = RunFolder.create(settings)
    request.addfinalizer(lambda: folder.close(clean=True))

    (result,) = run_recover(settings)

    assert result.run == folder.run.id
    assert result.running
    assert result.removed == []
    assert folder.path.is_dir()
    assert pending(settings) == {folder.run.id: True}


def test_a_run_that_ended_cleanly_needs_no_recovery(settings):
    RunFolder.create(settings).close(clean=True)

    assert run_recover(settings) == []


def test_a_new_folder_without_an_owner_counts_as_a_starting_run(settings):
    (settings.runs / STARTING_RUN).mkdir(parents=True)

    (result,) = run_recover(settings)

    assert result.running
    assert (settings.runs / STARTING_RUN).exists()


def test_an_old_folder_without_an_owner_is_removed(settings):
    folder = settings.runs / STARTING_RUN
    folder.mkdir(parents=True)
    os.utime(folder, (1, 1))

    (result,) = run_recover(settings)

    assert not result.running
    assert not folder.exists()


def test_runs_with_corrupt_journals_are_removed(settings):
    for name in ("r20260301-120000-00000a", "r20260301-120000-00000b"):
        (settings.runs / name).mkdir(parents=True)
        (settings.runs / name / "journal.jsonl").write_bytes(b"\0\0{{{")

    results = run_recover(settings)

    assert [result.remains for result in results] == [[], []]
    assert list(settings.runs.iterdir()) == []


def test_a_process_that_joined_the_run_recovers_it_without_killing_itself(settings, run_folder):
    with killed_run(run_folder):
        own_journal = Journal(
            run_folder / "journal-observer.jsonl", run="r1", label="me", owner=ProcessId.own()
        )
        own_journal.close(clean=False)

    (result,) = run_recover(settings)

    assert result.removed == []
    assert result.remains == []
    assert run_recover(settings) == []


class TestDeletedCluster:
    @pytest.fixture(autouse=True)
    def leftovers(self, run_folder):
        with killed_run(run_folder) as journal:
            journal.intent("object", cluster="east", path="/api/v1/namespaces/x")
            journal.intent("fault", cluster="east", on="heartbeat of n", member=0)

    def test_its_objects_and_faults_count_as_removed(self, settings, run_folder):
        (result,) = run_recover(settings)

        assert result.removed == [CLUSTER_DELETED]
        assert result.remains == []
        assert not run_folder.exists()

    def test_a_dry_run_keeps_the_journal(self, settings, run_folder):
        results = run_recover(settings, dry_run=True)

        assert len(results) == 1
        assert run_folder.exists()


class TestKilledProbe:
    @pytest.fixture
    def probe_folder(self, tmp_path, run_folder):
        """Holds the probe's credentials, and is outside the run's folder."""
        folder = tmp_path / "k8sha-probe-x"
        folder.mkdir()
        (folder / "order.json").write_text('{"headers": {"Authorization": "…"}}')

        with killed_run(run_folder) as journal:
            entry = journal.intent("process", place=str(folder), role="probe")
            journal.made(entry, pid=DEAD_PROCESS.pid, created=DEAD_PROCESS.created)
        return folder

    def test_its_credentials_are_removed(self, settings, probe_folder):
        (result,) = run_recover(settings)

        assert result.remains == []
        assert not probe_folder.exists()

    def test_a_dry_run_keeps_its_folder(self, settings, probe_folder):
        run_recover(settings, dry_run=True)

        assert probe_folder.exists()


class TestDockerIsDown:
    @pytest.fixture(autouse=True)
    def docker(self, tmp_path, monkeypatch, settings, run_folder):
        details = {"cluster": "k8sha-east-1", "engine": "docker"}
        save_cluster(settings.fleets, "kind", made=True, details=details)
        with killed_run(run_folder) as journal:
            journal.intent("object", cluster="east", path="/api/v1/namespaces/x")
            journal.intent("fault", cluster="east", on="Node n", undo=[])

        fakes = kind_fakes.install(tmp_path / "bin", monkeypatch)
        fakes.switch("down")
        return fakes

    def test_a_kind_cluster_does_not_count_as_deleted(self, settings, run_folder):
        (result,) = run_recover(settings)

        subjects = [line.partition(":")[0] for line in result.remains]
        assert subjects == ["faults on cluster east", "objects on cluster east"]
        assert "Cannot connect to the Docker daemon" in result.remains[0]
        assert result.removed == []
        assert run_folder.exists()

    def test_recovery_completes_once_docker_reports_no_container(
        self, settings, run_folder, docker
    ):
        run_recover(settings)
        (docker.state / "down").unlink()

        (result,) = run_recover(settings)

        assert result.removed == [CLUSTER_DELETED]
        assert result.remains == []
        assert not run_folder.exists()


class TestFaultsThatOutliveTheirCluster:
    """A rule of the host's firewall, for example, stays after the cluster is deleted."""

    @pytest.fixture(autouse=True)
    def faults(self, tmp_path, run_folder):
        cluster_folder = save_cluster(run_folder / "clusters", "local", made=True)
        fleet = {"clusters": {"east": FleetEntry(str(cluster_folder)).as_dict()}}
        (run_folder / "fleet.json").write_text(json.dumps(fleet))
        succeeds = undo_command(tmp_path, "touch", "undone")
        fails = undo_command(tmp_path, "cat", "missing")

        with killed_run(run_folder) as journal:
            run = RunFolder(run_folder, Run("r1", "me", 0), DEAD_PROCESS, journal)
            cluster = Fleet.open(run, Registry())["east"]
            # A fault that ends with the cluster gets no journal entry.
            assert undo.begin(cluster, "Node n", [Undo("PATCH", "/api/v1/nodes/n")]) == 0
            undo.begin(cluster, "path of east", undo_spec=succeeds, outlives_cluster=True)
            undo.begin(cluster, "workload of east", undo_spec=fails, outlives_cluster=True)

    def test_are_undone(self, settings, tmp_path):
        (result,) = run_recover(settings, ways=WAYS)

        assert result.removed == ["fault on path of east of cluster east"]
        assert (tmp_path / "undone").exists()

    def test_a_failed_undo_is_reported_with_a_remedy(self, settings, run_folder):
        (result,) = run_recover(settings, ways=WAYS)

        (leftover,) = result.remains
        assert "cat exited with code 1" in leftover
        assert f"delete {run_folder}" in leftover

    def test_the_next_recovery_repeats_a_failed_undo(self, settings, run_folder, tmp_path):
        run_recover(settings, ways=WAYS)
        (tmp_path / "missing").touch()

        (result,) = run_recover(settings, ways=WAYS)

        assert result.remains == []
        assert not run_folder.exists()


class TestUnreachableCluster:
    @pytest.fixture(autouse=True)
    def cluster(self, run_folder):
        with unreachable_url() as url:
            save_cluster(run_folder / "clusters", "context", url)
            yield

    def test_the_network_is_restored_before_the_handlers_marked_last(
        self, settings, run_folder, tmp_path
    ):
        with killed_run(run_folder) as journal:
            journal_fault(journal, "records", undo_spec={"of": "last", "name": "records"})
            journal_fault(journal, "users", undo_spec={"of": "last", "name": "users"})
            journal_fault(
                journal, "the path", undo_spec=undo_command(tmp_path, "touch", "restored")
            )
            journal_fault(journal, "a label")
        undone_last = []

        def undo_last(spec):
            assert (tmp_path / "restored").exists()
            undone_last.append(spec["name"])

        handlers = {**WAYS, "last": OutOfClusterUndo(undo_last, last=True)}

        (result,) = run_recover(settings, ways=handlers)

        (leftover,) = result.remains
        assert result.removed == [
            "fault on the path of cluster east",
            "fault on users of cluster east",
            "fault on records of cluster east",
        ]
        assert undone_last == ["users", "records"]
        assert leftover.startswith("fault on a label of cluster east")

    def test_a_fault_is_undone_although_another_system_cannot_be_loaded(
        self, settings, run_folder, tmp_path
    ):
        class HandlersWithBrokenSystem(dict):
            def __len__(self):
                raise ImportError("a broken system")

        with killed_run(run_folder) as journal:
            journal_fault(
                journal, "the path", undo_spec=undo_command(tmp_path, "touch", "restored")
            )

        run_recover(settings, ways=HandlersWithBrokenSystem({ACTION: WAYS[ACTION]}))

        assert (tmp_path / "restored").exists()


@pytest.mark.parametrize(
    ("state_is_empty", "reason"),
    [(False, "unknown provider"), (True, "no cluster is described by")],
    ids=["provider not installed", "empty state file"],
)
def test_a_run_that_cannot_be_recovered_does_not_stop_the_others(settings, state_is_empty, reason):
    with killed_run(settings.runs / "r1"), killed_run(settings.runs / "r2") as journal:
        folder = save_cluster(settings.runs / "r2" / "clusters", "custom", made=True)
        journal.intent("cluster", cluster="east", provider="custom", place=str(folder))
    if state_is_empty:
        (folder / "cluster.json").write_text("")

    broken, recovered = run_recover(settings)

    (leftover,) = broken.remains
    assert reason in leftover
    assert recovered.run == "r1"
    assert recovered.remains == []
    assert list(settings.runs.iterdir()) == [settings.runs / "r2"]


class RecreatedClusterApi(BaseHTTPRequestHandler):
    """Reports a new UID for kube-system, and rejects every write."""

    def do_GET(self):
        body = json.dumps({"metadata": {"name": "kube-system", "uid": "new"}}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args): ...


def test_no_undo_is_sent_to_a_recreated_cluster_of_the_same_name(settings, run_folder):
    provider = SimpleNamespace(name="custom", gone=lambda _: False, faults=lambda _: None)
    patch = {"method": "PATCH", "path": "/api/v1/nodes/n", "body": {}}
    with killed_run(run_folder) as journal:
        journal.intent("fault", cluster="east", uid="old", on="Node n", undo=[patch])

    with served(ThreadingHTTPServer(("127.0.0.1", 0), RecreatedClusterApi)) as server:
        save_cluster(settings.fleets, "custom", f"http://127.0.0.1:{server.server_port}", made=True)
        (result,) = run_recover(settings, [provider])

    assert result.remains == []
    assert not run_folder.exists()
