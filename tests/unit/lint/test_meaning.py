"""Mistakes in forms that no mechanical rewrite gives, and similar forms that are correct."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files


def codes(*objects: Any) -> list[str]:
    result = lint(files.Texts([files.Text("input.yaml", "\n---\n".join(map(json.dumps, objects)))]))
    assert [entry for entry in result.unknown if entry[0].startswith("LNT")] == []
    return [finding.code for finding in result.findings if finding.rule.id.startswith("LNT")]


def job(script: str, **variables: str) -> dict[str, Any]:
    env = [{"name": name, "value": value} for name, value in variables.items()]
    container = {
        "name": "a",
        "image": "example.com/tools:1",
        "command": ["bash", "-c", script],
        "env": env,
    }
    spec = {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "a"}, "spec": spec}


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ('until test "`stamp a`" -gt "$( stamp  a )"; do sleep 1; done', "compares-with-itself"),
        ('while [ ! "$(stamp)" != "$(stamp)" ]; do sleep 1; done', "compares-with-itself"),
        ('while :; do [[ $(stamp) != "$(stamp)" ]] && break; done', "compares-with-itself"),
        (
            'while :; do if [ "$(stamp)" -ne "$(stamp)" ]; then break; fi; done',
            "compares-with-itself",
        ),
        ('while :; do [ "$(stamp)" = "$(stamp)" ] || break; done', "compares-with-itself"),
        ('until [ "$(stamp)" = "$(stamp)" ]; do sleep 1; done', ""),
        ('while [ "$(stamp a)" = "$(stamp b)" ]; do sleep 1; done', ""),
        ('n=1; while [ "$n" -le "$TOOL" ]; do n=$((n + 1)); done', ""),
        ("$TOOL shop | send", "no-pipefail"),
        ("TOOL=$(pick); $TOOL shop | send", ""),
        ("bash <<'EOF'\npg_dump | send\nEOF", "no-pipefail"),
        ("bash -o pipefail <<'EOF'\npg_dump | send\nEOF", ""),
        ("{ pg_dump || touch failed; } | send; test ! -e failed", ""),
        ("set -x; sh -c 'login $TOKEN'", ""),
        ("sh -xc 'login $TOKEN'", "traced-secret:TOKEN"),
        ("set -eo pipefail; export SHELLOPTS; bash -c 'pg_dump | send'", ""),
        ("set -e; for db in a b; do pg_dump -f $db.sql $db; done > /tmp/backup.log", ""),
        ('psql -h "$(cat /host || echo db)"; [ $? -eq 0 ] || exit 1', ""),
        ('URL="${URL:-postgres://db/a?x=1&y=2}"; pg_dump | send', "no-pipefail"),
        ('psql >/dev/null <<< "x"; pg_dump | send', "no-pipefail"),
    ],
)
def test_scripts(script: str, expected: str) -> None:
    assert codes(job(script, TOOL="pg_dump")) == expected.split()


def test_the_value_of_a_variable_is_not_quoted() -> None:
    text = json.dumps(job("for u in \\$NAME:$WORD; do echo $u; done", WORD="hunter2"))
    result = lint(files.Texts([files.Text("input.yaml", text)]))
    assert "escaped-variable:NAME" in [finding.code for finding in result.findings]
    assert "hunter2" not in json.dumps([finding.as_dict() for finding in result.findings])


def test_a_missing_program_in_a_function_may_have_an_alternative() -> None:
    for alternative, expected in ((" || wget -q a", []), ("", ["missing-program:curl"])):
        obj = job("a() { echo try; curl -f a; }; a" + alternative)
        container = obj["spec"]["template"]["spec"]["containers"][0]
        container["image"], container["command"][0] = "alpine:3.20", "sh"
        assert codes(obj) == expected


def server(
    image: str, args: list[str], claim: str, texts: dict[str, str], replicas: int = 1
) -> list[Any]:
    """``texts`` are the mounted files by their path."""
    keys = {path: path.rpartition("/")[2] for path in texts}
    mounts = [{"name": "files", "mountPath": path, "subPath": key} for path, key in keys.items()]
    container = {
        "name": "a",
        "image": image,
        "args": args,
        "volumeMounts": [*mounts, {"name": "a", "mountPath": claim}],
    }
    volumes = [
        {"name": "files", "configMap": {"name": "a"}},
        {"name": "a", "persistentVolumeClaim": {"claimName": "a"}},
    ]
    template = {
        "metadata": {"labels": {"app": "a"}},
        "spec": {"containers": [container], "volumes": volumes},
    }
    spec = {
        "replicas": replicas,
        "serviceName": "a",
        "selector": {"matchLabels": {"app": "a"}},
        "template": template,
    }
    data = {keys[path]: text for path, text in texts.items()}
    return [
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "a"}, "spec": spec},
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": data},
    ]


@pytest.mark.parametrize(
    ("args", "line", "is_skipped"),
    [
        (["--skip-slave-start"], "", True),
        (["mariadbd", "--skip_slave_start=1"], "", True),
        ([], "skip-slave-start = true", True),
        ([], "loose_skip_slave_start", True),
        ([], "# skip-slave-start", False),
        (["--skip-slave-start=OFF"], "skip_slave_start = ON", False),
    ],
)
def test_replication_that_only_an_init_script_starts(
    args: list[str], line: str, *, is_skipped: bool
) -> None:
    texts = {
        "/docker-entrypoint-initdb.d/follow.sql": "CHANGE MASTER TO MASTER_HOST='primary';\nSTART SLAVE;",
        "/etc/mysql/conf.d/extra.cnf": f"[mysqld]\n{line}\n",
    }
    assert (
        codes(*server("mariadb:11.4", args, "/var/lib/mysql", texts))
        == ["not-resumed"] * is_skipped
    )


@pytest.mark.parametrize(
    ("image", "args", "texts"),
    [
        ("mysql:8.4", ["--datadir=/srv/data"], {}),
        ("mysql:8.4", [], {"/etc/mysql/conf.d/a.cnf": "[mysqld]\ndatadir = /srv/data"}),
        ("postgres:17", ["-D", "/srv/data"], {}),
        ("postgres:17", ["-c", "data_directory=/srv/data"], {}),
        (
            "postgres:17",
            ["--config-file=/a/a.conf"],
            {"/a/a.conf": "data_directory = '/srv/data' # moved"},
        ),
        ("redis:7", ["--dir", "/srv/data"], {}),
        ("redis:7", ["redis-server", "/a/a.conf"], {"/a/a.conf": "dir /srv/data"}),
        ("mongo:8", ["--dbpath=/srv/data"], {}),
        ("mongo:8", ["-f", "/a/a.conf"], {"/a/a.conf": "storage:\n  dbPath: /srv/data"}),
    ],
)
@pytest.mark.parametrize(
    ("claim", "expected"), [("/srv/data", []), ("/mnt/data", ["data-not-on-claim"])]
)
def test_a_data_directory(
    image: str, args: list[str], texts: dict[str, str], claim: str, expected: list[str]
) -> None:
    assert codes(*server(image, args, claim, texts)) == expected


@pytest.mark.parametrize(
    ("image", "script"),
    [
        ("postgres:17", "export PGDATA=/data/pg; exec docker-entrypoint.sh postgres"),
        ("postgres:17", "PGDATA=/data/pg exec docker-entrypoint.sh postgres"),
        ("postgres:17", "/scripts/entrypoint.sh"),
        ("mongo:8", "exec mongod $ARGUMENTS"),
    ],
)
def test_a_script_may_move_the_data_directory(image: str, script: str) -> None:
    assert "data-not-on-claim" not in codes(*server(image, ["sh", "-c", script], "/data", {}))


def test_a_configuration_that_is_not_in_the_manifests_may_move_the_data_directory() -> None:
    objects = server("postgres:17", ["-D", "/etc/pg"], "/data", {"/etc/pg/postgresql.conf": ""})
    assert codes(*(obj for obj in objects if obj["kind"] != "ConfigMap")) == []


@pytest.mark.parametrize(
    ("line", "expected"), [("appendonly yes", ["no-replication"]), ("replicaof a 6379", [])]
)
def test_replication_in_a_configuration_file(line: str, expected: list[str]) -> None:
    assert (
        codes(*server("redis:7", ["redis-server", "/a/a.conf"], "/data", {"/a/a.conf": line}, 3))
        == expected
    )


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ('errors{tier="(web|api)"} > 0', "pattern-in-equality"),
        ('errors{tier!="web|api"} > 0', "pattern-in-equality"),
        ('errors{status_code="5.."} > 0', "pattern-in-equality"),
        ('errors{cluster_name="outbound|80|v1|web.shop"} > 0', ""),
        ('errors{index="logs-*", user="sso|12"} > 0', ""),
        ("errors / on (shard) group_left max(limit) > 1", "vectors-never-match"),
        ("errors > 0 and on (shard) sum without (shard) (limit) > 0", "vectors-never-match"),
        ("sum by (shard, tier) (errors) / sum by (tier) (limit) > 1", "vectors-never-match"),
        (
            "sum by (shard, tier) (errors) / ignoring (shard) group_left sum by (tier) (limit) > 1",
            "",
        ),
        ("sum(errors) / on (shard) sum(limit) > 1", ""),
        ("errors / on () group_left sum(limit) > 1", ""),
        ('errors / on (shard) label_replace(sum(limit), "shard", "a", "", "") > 1', ""),
    ],
)
def test_expressions(expression: str, expected: str) -> None:
    assert (
        codes({"groups": [{"name": "a", "rules": [{"alert": "A", "expr": expression}]}]})
        == expected.split()
    )


def workflow(kind: str, name: str, template: dict[str, Any], **spec: Any) -> dict[str, Any]:
    spec |= {"entrypoint": "main", "templates": [{"name": "main", **template}]}
    metadata = {"name": name, "generateName": name, "namespace": "shop"}
    return {"apiVersion": "argoproj.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}


def test_a_template_gets_the_settings_of_all_its_callers() -> None:
    def calling(name: str) -> dict[str, Any]:
        return {
            "dag": {"tasks": [{"name": "a", "templateRef": {"name": name, "template": "main"}}]}
        }

    container = {
        "image": "example.com/tools:1",
        "command": ["kubectl", "rollout", "restart", "deploy/web"],
    }
    inner = workflow("WorkflowTemplate", "inner", {"container": container})
    middle = workflow("WorkflowTemplate", "middle", calling("inner"))
    settings = {"onExit": "main", "activeDeadlineSeconds": 60, "serviceAccountName": "responder"}
    outer = workflow("Workflow", "outer", calling("middle"), **settings)
    missing = ["default-service-account", "no-deadline", "no-exit-handler"]
    assert codes(inner, middle, outer) == []
    assert sorted(codes(inner, middle)) == missing
    assert (
        sorted(codes(inner, middle, outer, workflow("Workflow", "other", calling("inner"))))
        == missing
    )
