"""The script that inspects an RDB file."""

from __future__ import annotations

import os
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.restore.databases.dump_restore import INCOMPLETE, UNSUPPORTED
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.systems.redis import dumps
from tests.platforms import linux_scripts

pytestmark = linux_scripts

BODY = (
    b"\xfa\x05ctime\xc2"
    + (1_790_000_000).to_bytes(4, "little")
    + b"\xfe\x00\x00\x03key\x05value\xff"
    + bytes(8)
)
RDB = b"REDIS0010" + BODY


def scripts(*modules):
    return dumps.scripts(SimpleNamespace(setting=lambda _: "32", optional=lambda _: list(modules)))


@pytest.mark.parametrize(
    ("files", "code"),
    [
        ({"dump": RDB}, 0),
        ({"dump": b"VALKEY080" + BODY}, 0),
        (
            {
                "dump/data/dump.rdb": RDB,
                "dump/data/aof/a.1.base.rdb": b"old",
                "dump/data/temp-7.rdb": b"RED",
            },
            0,
        ),
        ({"dump": RDB[:-3]}, INCOMPLETE),
        ({"dump": b"NOAUTH Authentication required.\n"}, UNSUPPORTED),
        ({"dump/a.rdb": RDB, "dump/b.rdb": RDB}, UNSUPPORTED),
    ],
    ids=["Redis", "Valkey", "data directory", "truncated", "error text", "several shards"],
)
def test_inspect(files, code, tmp_path):
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    environment = {"PATH": os.environ["PATH"], "DUMP": str(tmp_path / "dump")}
    done = processes.run(["sh", "-c", scripts().inspect], env=environment, timeout=60, check=False)
    assert (done.code, done.stdout) == (code, "" if code else "taken=1790000000\n")


def test_the_scratch_server_loads_the_modules_of_the_source():
    load = scripts("name", "lua", "path", "lua", "name", "json", "path", "/lib/a $(b).so").load
    assert load.splitlines()[0] == "set -- --databases 32 --loadmodule '/lib/a $(b).so'"
