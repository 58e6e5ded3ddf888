"""The scripts that run in a MongoDB container: the search for credentials, and the inspection of a dump."""

from __future__ import annotations

import gzip
import os
import re
import sys
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.restore.databases.dump_restore import INCOMPLETE, UNSUPPORTED
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.databases.engine import Login
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.systems.mongodb import transports
from pytest_k8sha.systems.mongodb.dumps import SCRIPTS
from tests.platforms import linux_scripts

pytestmark = linux_scripts

MAGIC, TERMINATOR = bytes.fromhex("6de29981"), bytes.fromhex("ffffffff")


def sh(command, **variables):
    return processes.run(command, env={"PATH": os.defpath, **variables}, timeout=30, check=False)


@pytest.mark.parametrize(
    ("login", "variables", "expected"),
    [
        (
            Login(),
            {"MONGO_INITDB_ROOT_USERNAME": "ada", "MONGO_INITDB_ROOT_PASSWORD": "a b"},
            ["admin", "ada", "a b"],
        ),
        (Login(), {"MONGODB_ROOT_PASSWORD_FILE": "{file}"}, ["admin", "root", "in file"]),
        (Login(), {"MONGODB_INITIAL_PRIMARY_ROOT_PASSWORD": "$x"}, ["admin", "root", "$x"]),
        (
            Login("li", "OWN"),
            {"OWN": "own", "MONGODB_ROOT_PASSWORD": "other"},
            ["admin", "li", "own"],
        ),
        (Login("__system", "KEY"), {"KEY": "ab\ncd\n"}, ["local", "__system", "abcd"]),
        (Login(), {}, ["admin", "root", ""]),
    ],
)
def test_the_credentials_of_the_common_images_are_found(login, variables, expected, tmp_path):
    (tmp_path / "password").write_text("in file\n")
    script = transports._LOGIN.replace("/proc/", f"{tmp_path}/") + "print_login"
    variables = {
        name: value.format(file=tmp_path / "password") for name, value in variables.items()
    }
    assert sh(login.shell(script), **variables).stdout.splitlines() == ["27017", "", *expected, "."]


@pytest.mark.parametrize(
    ("arguments", "config", "expected"),
    [
        (
            ["--port=1234", "--tlsMode", "requireTLS", "--tlsCertificateKeyFile=/a.pem"],
            "",
            "1234 true /a.pem",
        ),
        (
            ["-f", "{config}"],
            'net:\n  port: 99\n  tls:\n    mode: requireTLS\n    PEMKeyFile: "/b"',
            "99 true /b",
        ),
        (
            ["--config", "{config}", "--port", "7"],
            "net:\n  port: 99\n  tls:\n    mode: preferTLS",
            "7",
        ),
        (["--shardsvr"], "", "27018"),
    ],
)
def test_the_port_and_tls_are_those_of_the_server_process(arguments, config, expected, tmp_path):
    (tmp_path / "mongod.conf").write_text(config)
    (tmp_path / "1").mkdir()
    (tmp_path / "1" / "comm").write_text("mongod\n")
    command = "\0".join(["mongod", *arguments, ""]).format(config=tmp_path / "mongod.conf")
    (tmp_path / "1" / "cmdline").write_text(command)
    script = (
        transports._LOGIN.replace("/proc/", f"{tmp_path}/")
        + "echo $K8SHA_PORT $K8SHA_TLS $K8SHA_CERTIFICATE"
    )
    assert sh(Login().shell(script)).stdout.strip() == expected


def test_without_a_shell_and_pymongo_the_error_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "pymongo", None)
    with pytest.raises(SqlRefused, match="pip install pymongo"):
        transports.Driver(SimpleNamespace(), 1.0, 27017)


@pytest.mark.parametrize(
    ("files", "code", "printed"),
    [
        ({"": MAGIC + b"documents" + TERMINATOR}, 0, ""),
        ({"": MAGIC + b"docum"}, INCOMPLETE, ""),
        ({"": b"an error message"}, UNSUPPORTED, ""),
        ({"night/shop/a.metadata.json": b"{}", "night/admin/b.metadata.json": b"{}"}, 0, ""),
        ({"shop/a.metadata.json.gz": gzip.compress(b"{}")}, 0, "database=shop"),
        (
            {
                "shop/a.metadata.json.gz": gzip.compress(b"{}"),
                "shop/a.bson.gz": gzip.compress(b"a")[:-4],
            },
            INCOMPLETE,
            "",
        ),
        ({"shop/a.csv": b"a"}, UNSUPPORTED, ""),
    ],
)
def test_a_dump_is_inspected_before_it_is_loaded(files, code, printed, tmp_path):
    for name, content in files.items():
        path = tmp_path / "dump" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    done = sh(["sh", "-c", SCRIPTS.inspect], DUMP=str(tmp_path / "dump"), DATABASE="")
    assert (done.code, done.stdout.strip()) == (code, printed)


def test_the_directory_of_a_dump_is_above_its_databases():
    assert re.fullmatch(SCRIPTS.directory, "/nightly/1/shop/orders.bson.gz")[1] == "/nightly/1"
    assert not re.fullmatch(SCRIPTS.directory, "/nightly/1/oplog.bson")
