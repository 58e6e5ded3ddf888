"""Compares a drill that recovers PostgreSQL with the same work by the tools alone, and measures its peak memory.

usage: python -m benchmarks.postgres_recovery [MEGABYTES…]   the sizes of the database (default: 100 1000)

It needs the programs of ci/install/postgres-recovery, and four times the largest size in TMPDIR.
"""

from __future__ import annotations

import json
import os
import shutil
import sys
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import psutil

from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import processes
from tests.integration.helpers import postgres_archive

QUERY = "SELECT count(*) > 0 FROM pgbench_accounts"
MEGABYTES_PER_SCALE = 15
TIMEOUT = 3600


def fill_and_back_up(primary: Any, megabytes: int) -> str:
    """Takes the base backups, and then changes 2% of the rows. Returns the size of the database."""
    scale = max(1, round(megabytes / MEGABYTES_PER_SCALE))
    primary.create("--data-checksums")
    primary.run("pgbench", "--initialize", "--quiet", f"--scale={scale}")
    primary.start_archiving()
    primary.back_up()
    primary.archive(f"UPDATE pgbench_accounts SET abalance = 1 WHERE aid <= {scale * 2000}")  # noqa: S608 - a number
    return str(primary.sql("SELECT pg_size_pretty(pg_database_size('postgres'))"))


def with_tools_alone(store: Any, primary: Any, tool: str) -> float:
    """Restores the stopped primary in its place, checks it, and removes it. Returns the seconds."""
    started = clock.now()
    if tool == "barman":
        arguments = store.barman_arguments(primary.folder.name)
        listing = processes.run(
            ["barman-cloud-backup-list", "--format=json", *arguments],
            env=primary.env,
            timeout=TIMEOUT,
        )
        (backup,) = json.loads(listing.stdout)["backups_list"]
        primary.run("barman-cloud-restore", *arguments, backup["backup_id"], primary.data)

        setting = f"restore_command = 'barman-cloud-wal-restore {' '.join(arguments)} %f %p'\n"
        (primary.data / "postgresql.auto.conf").write_text(setting)
        primary.run("touch", primary.data / "recovery.signal")
    else:
        primary.run("pgbackrest", "restore")

    primary.start("archive_mode=off", "hot_standby=off")
    primary.run("pg_amcheck", "--all", "--install-missing", "--heapallindexed")
    primary.sql(QUERY)
    primary.shut_down()
    primary.run("pg_checksums", "--check", primary.data)
    shutil.rmtree(primary.data)
    return clock.now() - started


def with_drill(store: Any, prefix: str, tool: str) -> tuple[float, float]:
    """Returns the seconds of `k8sha drill run`, with its start and its report, and its own peak memory in MiB."""
    backup = store.plan_entry(tool, prefix) | {"query": QUERY}
    plan = {"postgres": {"workdir": ".", "backups": [backup]}}
    step = {
        "name": "recover",
        "timeout": f"{TIMEOUT}s",
        "recover": {"plan": "plan.yaml", "backup": backup["name"]},
    }
    drill = {
        "scenario": "The database is lost",
        "people": {"operator": "Ada", "approver": "Bo"},
        "steps": [step],
    }
    (store.folder / "plan.yaml").write_text(json.dumps(plan))
    (store.folder / "database.drill.yaml").write_text(json.dumps(drill))

    log = store.folder / "drill.log"
    started = clock.now()
    process = processes.start(
        [Path(sys.executable).with_name("k8sha"), "drill", "run", "database.drill.yaml"],
        cwd=store.folder,
        env=os.environ | store.credentials(),
        log=log,
        die_with_parent=True,
    )

    peak = 0
    while process.wait(0.05) is None:
        with suppress(psutil.NoSuchProcess):
            peak = max(peak, psutil.Process(process.pid).memory_info().rss)

    if process.code:
        sys.exit(log.read_text())
    return clock.now() - started, peak / 2**20


def main(sizes: list[int]) -> None:
    for megabytes in sizes:
        with (
            postgres_archive.backup_store() as store,
            closing(postgres_archive.Primary(store, "benchmark")) as primary,
        ):
            size = fill_and_back_up(primary, megabytes)
            primary.close()
            shutil.rmtree(primary.data)

            for tool in postgres_archive.TOOLS:
                alone = with_tools_alone(store, primary, tool)
                seconds, memory = with_drill(store, "benchmark", tool)
                print(
                    f"{size}, {tool}: tools alone {alone:.1f} s, k8sha {seconds:.1f} s, "
                    f"ratio {seconds / alone:.2f}, peak memory {memory:.0f} MiB",
                    flush=True,
                )


if __name__ == "__main__":
    main([int(argument) for argument in sys.argv[1:]] or [100, 1000])
