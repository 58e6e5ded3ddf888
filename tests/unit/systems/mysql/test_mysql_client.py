"""How the client's output is classified, where its credentials come from, and which dumps are complete."""

from __future__ import annotations

import gzip
import os

import pytest

from pytest_k8sha.checks.restore.databases.dump_restore import INCOMPLETE, UNSUPPORTED
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.databases.engine import Login
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.systems.mysql.client import CONNECT, MysqlClient
from pytest_k8sha.systems.mysql.dumps import INSPECT
from tests.platforms import linux_scripts

pytestmark = linux_scripts


class Output:
    """An exec session whose command has printed this text."""

    def __init__(self, text):
        self.text = text.encode()

    def ask(self, _text, until, _timeout):
        before, _, rest = self.text.partition(until)
        line, _, self.text = rest.partition(b"\n")
        return before, line


def execute(text, timed_out=0):
    client, output = (
        MysqlClient(None, "orders-0", "shop", [], container="db", timeout=1),
        Output(text),
    )
    client._counted, client._line = output, 2 * timed_out
    return client._execute(output, "INSERT", 1)


def end(line):
    return f"ERROR at line {line}: DELIMITER must be followed by a character\n"


@pytest.mark.parametrize("code", [1290, 1048, 1146])
def test_an_error_before_the_commit_is_a_refusal(code):
    with pytest.raises(SqlRefused, match=f"error {code}"):
        execute(f"ERROR {code} (HY000) at line 1: no\n{end(2)}")


@pytest.mark.parametrize("code", [1047, 1180, 1213, 2006, 2013, 3100, 4999])
def test_any_other_error_has_an_unknown_result(code):
    with pytest.raises(Inconclusive, match=f"error {code}"):
        execute(f"ERROR {code} (HY000) at line 1: no\n{end(2)}")


def test_late_responses_belong_to_the_statements_that_timed_out():
    late = f"ERROR 1290 (HY000) at line 1: no\n{end(2)}old\n1\n{end(4)}"
    assert execute(f"{late}name\tvalue\na\t\n{end(6)}", timed_out=2) == [
        ("name", "value"),
        ("a", ""),
    ]


CLIENT = """#!/bin/sh
case "$* password=$MYSQL_PWD" in
  $ACCEPTED) echo "$*" ;;
  *) echo "ERROR 1045 (28000): Access denied" >&2; exit 1 ;;
esac
"""


@pytest.mark.parametrize(
    ("login", "variables", "accepted"),
    [
        (
            Login(),
            {"MYSQL_ROOT_PASSWORD": "s3 cret"},
            "--user=root --host=localhost*password=s3 cret",
        ),
        (Login(), {"MARIADB_MASTER_ROOT_PASSWORD_FILE": "file"}, "--user=root*password=s3 cret"),
        (Login(), {}, "--user=localroot*password="),
        (Login(), {}, "--user=root --host=127.0.0.1*"),
        (
            Login("admin", "OWN", port=3307),
            {"OWN": "s3 cret"},
            "--user=admin*--port=3307*password=s3 cret",
        ),
    ],
    ids=["official image", "Bitnami replica", "Oracle's operator", "no socket", "named"],
)
def test_the_client_logs_in_without_a_password_in_its_arguments(
    login, variables, accepted, tmp_path
):
    (tmp_path / "file").write_text("s3 cret\n")
    (tmp_path / "mariadb").write_text(CLIENT)
    (tmp_path / "mariadb").chmod(0o755)
    env = {"PATH": f"{tmp_path}:{os.defpath}", "ACCEPTED": accepted, **variables}
    done = processes.run(login.shell(CONNECT), cwd=tmp_path, env=env, timeout=30, check=False)
    assert (done.code, "--batch" in done.stdout, "cret" in done.stdout) == (0, True, False), (
        done.stderr
    )


HEAD = "-- MySQL dump 10.13\n--\n-- Host: orders    Database: shop\n"
MODE = "/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE */;\n"
ROWS = "CREATE TABLE `items` (id INT);\nINSERT INTO `items` VALUES (1);\n"
DONE = "-- Dump completed on 2026-01-01\n"


def inspect(folder):
    env = {"PATH": os.environ["PATH"], "DUMP": str(folder / "dump"), "DATABASE": ""}
    done = processes.run(["sh", "-c", INSPECT], cwd=folder, env=env, timeout=30, check=False)
    return done.code, done.stdout.strip()


@pytest.mark.parametrize(
    ("text", "code", "printed"),
    [
        pytest.param(HEAD + ROWS + DONE, 0, "database=shop", id="one database"),
        pytest.param(f"{HEAD}USE `shop`;\nUSE `carts`;\n{DONE}", 0, "", id="two databases"),
        pytest.param(HEAD + ROWS, INCOMPLETE, "", id="cut between statements"),
        pytest.param(
            MODE + ROWS + "/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;\n", 0, "", id="no comments"
        ),
        pytest.param(MODE + ROWS, INCOMPLETE, "", id="no comments, cut"),
        pytest.param(ROWS, 0, "", id="compact"),
        pytest.param(ROWS[:-4], INCOMPLETE, "", id="compact, cut"),
        pytest.param("mysqldump: Got error: 1045\n", INCOMPLETE, "", id="error message"),
        pytest.param("-- PostgreSQL database dump\n", UNSUPPORTED, "", id="another product"),
    ],
)
def test_a_dump_needs_its_end_marker(text, code, printed, tmp_path):
    (tmp_path / "dump").write_text(text)
    assert inspect(tmp_path) == (code, printed)


@pytest.mark.parametrize(
    ("second", "code"), [(HEAD + DONE, 0), (HEAD, INCOMPLETE), ("", INCOMPLETE)]
)
def test_each_file_of_an_archive_must_be_complete(second, code, tmp_path):
    (tmp_path / "dump").mkdir()
    (tmp_path / "dump/a.sql").write_text(HEAD + DONE)
    (tmp_path / "dump/b.sql.gz").write_bytes(gzip.compress(second.encode()))
    assert inspect(tmp_path) == (code, "")
