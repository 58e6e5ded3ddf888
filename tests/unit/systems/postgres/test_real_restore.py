"""The scripts of the scratch server and the status query, on a real PostgreSQL that listens only on a Unix socket."""

from __future__ import annotations

import os
import pwd
import shutil
import tempfile
from pathlib import Path

import pytest

from pytest_k8sha.checks.restore.databases.scratch_pod import load_errors
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.systems.postgres import scratch
from pytest_k8sha.systems.postgres.session import PostgresSession

SEARCH_PATH = "/extensions/vector/lib:$libdir"


class Server:
    """The scratch server of a source that has the extension ``vector-2``, and a search path for it."""

    def __init__(self, home):
        self.home, rows = home, [(f"dynamic_library_path = '{SEARCH_PATH}'",)]
        self.scripts = scratch.scripts(
            lambda query: rows if "pg_settings" in query else [("vector-2",)]
        )

    def run(self, script, *arguments):
        user = (
            ["setpriv", "--reuid=nobody", "--clear-groups", "--regid=65534"]
            if os.getuid() == 0
            else []
        )
        env = {
            "PATH": os.defpath,
            "HOME": str(self.home),
            "DUMP": f"{self.home}/dump",
            "DATABASE": "postgres",
        }
        done = processes.run(
            [*user, "sh", "-c", script, "sh", *arguments], cwd=self.home, env=env, timeout=200
        )
        return done.stdout

    def sql(self, query):
        text = self.run(f'{scratch._ENVIRONMENT}psql -XAtz -c "$1"', query)
        return [tuple(line.split("\0")) for line in text.splitlines()]

    def load(self, text):
        (self.home / "dump").write_text(text)
        return load_errors(ExecResult(0, self.run(self.scripts.load), ""), self.scripts)[0]


@pytest.fixture(scope="module")
def server():
    if not list(Path("/usr/lib/postgresql").glob("*/bin/initdb")):
        pytest.skip("Debian's package postgresql is not installed")
    try:
        pwd.getpwuid(os.getuid())
    except KeyError:
        pytest.skip("initdb refuses a user that has no entry in /etc/passwd")

    # PostgreSQL refuses root, and needs a short path.
    server = Server(Path(tempfile.mkdtemp(prefix="k8sha-pg-")))
    if os.getuid() == 0:
        shutil.chown(server.home, "nobody")
    try:
        server.run(server.scripts.start)
        yield server
    finally:
        server.run(f"{scratch._ENVIRONMENT}pg_ctl --pgdata=data --mode=immediate stop; true")
        shutil.rmtree(server.home)


def test_the_search_path_of_the_source_is_carried_over(server):
    assert (f"dynamic_library_path = '{SEARCH_PATH}'",) in server.sql(scratch._SETTINGS)


def test_an_extension_that_only_the_source_has_is_inconclusive(server):
    dump = 'CREATE EXTENSION IF NOT EXISTS "{}" WITH SCHEMA public;\nCREATE TABLE public.a (b public.vector);\n'
    with pytest.raises(Inconclusive, match="vector-2"):
        server.load(dump.format("vector-2"))
    assert "ERROR 42704 CREATE TABLE public.a" in server.load(dump.format("vector-2-removed"))


def test_the_restore_mode_of_timescaledb_is_on_only_during_the_load(server):
    """Also after the dump has connected to another database, as that of pg_dumpall does."""
    mode = "SELECT current_setting('timescaledb.restoring', true)"
    assert (
        server.load(f"\\connect template1\n\\connect postgres\nCREATE TABLE mode AS {mode};\n")
        == ""
    )
    assert (server.sql("TABLE mode"), server.sql(mode)) == ([("on",)], [("",)])


def test_only_the_monitor_of_pg_auto_failover_holds_no_data(server):
    status = PostgresSession(server.sql).status()
    assert (status.primary, status.holds_data) == (True, True)
    assert not PostgresSession(lambda _: [("f", "1", "0", "pgautofailover")]).status().holds_data
