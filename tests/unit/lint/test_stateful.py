"""The rules for scripts, databases and storage: silent on good manifests, and each finds the one change made for it."""

from __future__ import annotations

import copy
import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.lint import reference
from pytest_k8sha.lint.containers.cluster_check import templates
from pytest_k8sha.lint.engine.finding import LintFinding
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests import third_party
from tests.unit.lint.test_lint import _fields

RULES = [rule for rule in reference.rules() if "LNT-005" <= rule.id <= "LNT-019"]

GOOD = {
    path.stem: path.read_text()
    for path in (Path(__file__).parents[1] / "data/lint/stateful").iterdir()
}


def findings(texts: dict[str, str]) -> list[LintFinding]:
    result = lint(files.Texts([files.Text(name, text) for name, text in texts.items()]))
    assert [str(f) for f in result.findings if f.rule.id in {"LNT-001", "LNT-002", "LNT-003"}] == []
    assert [entry for entry in result.unknown if entry[0].startswith("LNT")] == []
    return [finding for finding in result.findings if finding.rule in RULES]


def changed(name: str, *replacements: str) -> dict[str, str]:
    """Returns the good files, with pairs of old and new text replaced in one of them."""
    text = GOOD[name]
    for old, new in zip(replacements[::2], replacements[1::2], strict=True):
        assert old in text
        text = text.replace(old, new)
    return GOOD | {name: text}


def test_good_manifests_have_no_findings() -> None:
    assert findings(GOOD) == []


_URL = '            - {name: URL, value: "postgres://postgres:$(POSTGRES_PASSWORD)@localhost"}\n'
_PASSWORD = "            - {name: POSTGRES_PASSWORD,"
_PROBE = """[sh, -c, 'mysql -p"$MYSQL_ROOT_PASSWORD" -h "$HOSTNAME" -e "DO 1"']"""
_FOLLOWER_ENV = "env:\n            - {name: MYSQL_ROOT_PASSWORD"
_SECRET_KEY = ("private, mountPath: /key", "secret, mountPath: /key")
_ADDRESS = "http://objects-{0...3}.objects.shop.svc.cluster.local:9000"

# The rule, severity and cause code; a text in the line of the finding; the file; pairs of old and new text.
MISTAKES = [
    ("LNT-005 error no-pipefail", "pg_dump orders", "postgres", "set -eo pipefail", "set -e"),
    (
        "LNT-005 error failure-ignored",
        "pg_dump orders",
        "postgres",
        "set -eo pipefail",
        "set -o pipefail",
    ),
    ("LNT-005 error no-pipefail", "pg_dumpall", "storage", "-o, pipefail, ", ""),
    ("LNT-006 error missing-program:aws", "aws s3", "postgres", 'echo "wrote', 'aws s3 cp "'),
    (
        "LNT-006 warning missing-program:mc",
        "mc cp",
        "postgres",
        'echo "wrote $target"',
        "if true; then mc cp; fi",
    ),
    (
        "LNT-006 error missing-program:hostname",
        "readinessProbe",
        "mysql",
        '"$HOSTNAME"',
        "`hostname`",
    ),
    (
        "LNT-006 error missing-program:mysqldump",
        "mysqldump",
        "mysql",
        "[mariadb-dump",
        "[mysqldump",
    ),
    ("LNT-006 error missing-program:bash", "livenessProbe", "redis", "[sh, -c", "[bash, -c"),
    (
        "LNT-006 error missing-program:mongo",
        "readinessProbe",
        "mongodb",
        "mongo:5.0",
        "mongo",
        "cvallance",
        "other",
    ),
    (
        "LNT-007 error defined-later:POSTGRES_PASSWORD",
        "URL",
        "postgres",
        _URL,
        "",
        _PASSWORD,
        _URL + _PASSWORD,
    ),
    (
        "LNT-007 error no-shell:MYSQL_ROOT_PASSWORD",
        "readiness",
        "mysql",
        _PROBE,
        '[mysql, "-p${MYSQL_ROOT_PASSWORD}"]',
    ),
    (
        "LNT-007 error empty-in-probe:MYSQL_ROOT_PASSWORD",
        "readi",
        "mysql",
        _PROBE,
        "[mysql, -p$(MYSQL_ROOT_PASSWORD)]",
    ),
    (
        "LNT-008 warning undefined-variable:SEVRER",
        "bgsave",
        "redis",
        '"$SERVER" bgsave',
        '"$SEVRER" bgsave',
    ),
    (
        "LNT-008 warning undefined-variable:MYSQL_ROOT_PASSWORD",
        "127",
        "mysql",
        _FOLLOWER_ENV,
        _FOLLOWER_ENV + "2",
    ),
    ("LNT-009 warning traced-secret:STREAM_PASSWORD", "pg_basebackup", "postgres", "-eu,", "-eux,"),
    (
        "LNT-010 warning compares-with-itself",
        "until",
        "redis",
        '"$before"',
        '"$(redis-cli -h $SERVER lastsave)"',
    ),
    (
        "LNT-010 note no-deadline",
        "jobTemplate",
        "postgres",
        "      activeDeadlineSeconds: 3600\n",
        "",
    ),
    ("LNT-011 error dump-not-kept", "pg_dump orders", "postgres", '"/dumps/', '"/tmp/'),
    (
        "LNT-011 error dump-not-kept",
        "--rdb",
        "redis",
        "persistentVolumeClaim: {claimName: dumps}",
        "emptyDir: {}",
    ),
    (
        "LNT-011 warning dump-from-any-member",
        "pg_dump orders",
        "postgres",
        "value: orders-0.",
        "value: ",
    ),
    ("LNT-011 note no-routines", "mariadb-dump", "mysql", " --routines, --events,", ""),
    ("LNT-011 note no-single-transaction", "mariadb-dump", "mysql", " --single-transaction,", ""),
    ("LNT-011 warning no-backup-target", "task:", "storage", "s3://volumes@eu-west-1/", ""),
    (
        "LNT-011 warning selects-no-data",
        "backup: nightly",
        "storage",
        "backup: daily",
        "backup: nightly",
    ),
    (
        "LNT-011 warning unknown-container",
        "container: db",
        "storage",
        "container: postgres",
        "container: db",
    ),
    ("LNT-012 note missing-permission:watch,volumesnapshots", " wait ", "mongodb", " watch,", ""),
    (
        "LNT-012 warning missing-permission:list,volumesnapshots",
        " get ",
        "mongodb",
        "create, list,",
        "create, get,",
    ),
    (
        "LNT-012 warning missing-permission:list,pods",
        "members",
        "mongodb",
        "verbs: [list]",
        "verbs: [get]",
    ),
    ("LNT-013 warning prunes-all-snapshots", "xargs", "mongodb", " -l app=carts", ""),
    ("LNT-013 warning snapshots-retained", "xargs", "mongodb", "Policy: Delete", "Policy: Retain"),
    (
        "LNT-014 error entrypoint-bypassed",
        "--replSet",
        "mongodb",
        "args: [mongod",
        "command: [mongod",
    ),
    (
        "LNT-014 error file-not-read:postgresql.conf",
        "/settings}",
        "postgres",
        "config_file=/settings/postgresql.conf",
        "a=b",
    ),
    (
        "LNT-014 error file-not-read:custom.cnf",
        "/etc/conf.d",
        "mysql",
        "/etc/mysql/conf.d",
        "/etc/conf.d",
    ),
    (
        "LNT-014 error settings-not-read",
        "data:",
        "storage",
        "default-setting.yaml:",
        "settings.yaml:",
    ),
    (
        "LNT-014 error unknown-setting:nodeDrainPolicy",
        "nodeDrain",
        "storage",
        "node-drain-policy",
        "nodeDrainPolicy",
    ),
    (
        "LNT-014 warning removed-setting:backup-target",
        "block-if",
        "storage",
        "node-drain-policy",
        "backup-target",
    ),
    (
        "LNT-014 warning unknown-parameter:numberOfReplica",
        "xfs",
        "storage",
        "numberOfReplicas",
        "numberOfReplica",
    ),
    (
        "LNT-014 warning class-replaced",
        "name: longhorn}",
        "storage",
        "name: replicated",
        "name: longhorn",
    ),
    (
        "LNT-014 note removed-setting:pgHealthCheckTimeout",
        "pgH",
        "storage",
        "managePodBudgets: true",
        "pgHealthCheckTimeout: 0",
    ),
    (
        "LNT-015 error clone-not-used",
        "pg_basebackup",
        "postgres",
        "-D /volume/cluster",
        "-D /volume",
    ),
    (
        "LNT-015 error data-not-on-claim",
        "/var/lib/redis",
        "redis",
        "mountPath: /data",
        "mountPath: /var/lib/redis",
    ),
    ("LNT-015 warning data-not-on-claim", "mountPath: /data}", "mongodb", "/data/db", "/data"),
    ("LNT-015 error data-not-on-claim", "args:", "minio", "mountPath: /drive", "mountPath: /data"),
    (
        "LNT-016 warning two-passwords",
        "pg_basebackup",
        "postgres",
        'PGPASSWORD="$STREAM',
        'PGPASSWORD="$ADMIN',
    ),
    (
        "LNT-016 warning user-not-created:streamer",
        "pg_basebackup",
        "postgres",
        "CREATE ROLE",
        "ALTER ROLE",
    ),
    (
        "LNT-016 warning replication-not-allowed",
        "pg_baseb",
        "postgres",
        ", -c, hba_file=/settings/pg_hba.conf",
        "",
        "  pg_hba.conf: |",
        "  notes: |",
    ),
    ("LNT-016 warning no-public-key", "CHANGE", "mysql", ", GET_SOURCE_PUBLIC_KEY=1", ""),
    ("LNT-016 warning not-resumed", "skip_replica_start", "mysql", "start=OFF", "start=ON"),
    ("LNT-016 warning no-replication", "replicas: 3", "redis", "replicas: 1", "replicas: 3"),
    ("LNT-016 warning no-replication", "args:", "minio", _ADDRESS, ""),
    (
        "LNT-017 error member-name:orders",
        "PGHOST",
        "postgres",
        "value: orders-0.orders-peers",
        "value: orders-0.orders-all",
    ),
    ("LNT-017 error server-count", "args:", "minio", "{0...3}", "{1...4}"),
    ("LNT-017 error server-count", "args:", "minio", "replicas: 4", "replicas: 6"),
    ("LNT-017 error two-dots", "args:", "minio", "{0...3}", "{0..3}"),
    ("LNT-017 warning other-namespace", "args:", "minio", ".shop.svc", ".default.svc"),
    ("LNT-017 error probe-needs-quorum", "readinessProbe", "minio", "Parallel", "OrderedReady"),
    (
        "LNT-017 error probe-needs-quorum",
        "readinessProbe",
        "minio",
        "Addresses: true",
        "Addresses: false",
    ),
    ("LNT-017 error key-file-mode", "/key}", "mongodb", *_SECRET_KEY, ", defaultMode: 0400", ""),
    ("LNT-017 error key-file-mode", "/key}", "mongodb", *_SECRET_KEY, "runAsGroup", "fsGroup"),
    ("LNT-017 error key-file-mode", "/key}", "mongodb", *_SECRET_KEY),
    ("LNT-018 error old-xtrabackup", "xtrabackup", "mysql", "xtrabackup:8.0.35", "xtrabackup:2.4"),
    (
        "LNT-018 error old-driver",
        "cvallance",
        "mongodb",
        "mongo:5.0",
        "mongo:7.0",
        "[mongo,",
        "[mongosh,",
    ),
    ("LNT-018 warning old-ceph", "cephVersion", "storage", "v19.2.3", "v16.2.15"),
    (
        "LNT-019 warning replicas-may-share-node",
        "affinity: true",
        "storage",
        "affinity: false",
        "affinity: true",
    ),
    (
        "LNT-019 warning replicas-may-share-node",
        "xfs",
        "storage",
        "Affinity: ignored",
        "Affinity: enabled",
    ),
    ("LNT-019 error few-hosts", "size: 3", "storage", ", {name: c}", ""),
    ("LNT-019 warning unknown-pool", "pool: block}", "storage", "pool: blocks", "pool: block"),
    (
        "LNT-019 error erasure-coded-metadata",
        "pool: blocks",
        "storage",
        "replicated: {size: 3}",
        "erasureCoded: {dataChunks: 2, codingChunks: 1}",
    ),
]


@pytest.mark.parametrize("case", MISTAKES, ids=lambda case: f"{case[0]} in {case[2]}")
def test_each_mistake_is_found_at_its_line(case: tuple[str, ...]) -> None:
    expected, marker, name, *replacements = case
    texts = changed(name, *replacements)
    (finding,) = findings(texts)
    assert f"{finding.rule.id} {finding.severity} {finding.code}" == expected
    assert marker in texts[finding.path].split("\n")[finding.line - 1]


_AWS = ('echo "wrote', 'aws s3 cp "')
_TYPO = ('"$SERVER" bgsave', '"$SEVRER" bgsave')
NOT_SHOWN = {
    "a private image of the same name": (
        "postgres",
        *_AWS,
        "postgres:16.4-alpine",
        "registry.example.com/postgres:16",
    ),
    "a script that installs the program": (
        "postgres",
        *_AWS,
        "    target=",
        "    apk add aws-cli\n    target=",
    ),
    "a script that tests for the program": (
        "postgres",
        'echo "wrote',
        'command -v aws && aws s3 cp "',
    ),
    "a script that copies the program": (
        "postgres",
        *_AWS,
        "    target=",
        "    cp /a/aws /usr/bin\n    target=",
    ),
    "a tool that substitutes variables": ("redis", *_TYPO, "value: sessions", 'value: "${HOST}"'),
    "a fallback": ("mysql", '"$HOSTNAME"', "$(hostname || cat /etc/hostname)"),
    "a variant that has the program": (
        "mysql",
        '"$HOSTNAME"',
        "`hostname`",
        "mysql:8.0.36",
        "mysql:8.0.36-debian",
    ),
    "a tag without a version": (
        "mysql",
        "[mariadb-dump",
        "[mysqldump",
        "mariadb:11.4",
        "mariadb:lts",
    ),
    "a script from another file": ("postgres", "set -eo pipefail", ". /scripts/options.sh"),
    "envFrom": (
        "redis",
        *_TYPO,
        "command: [bash",
        "envFrom: [{secretRef: {name: a}}]\n          command: [bash",
    ),
    "an image that may set the variable": ("redis", *_TYPO, "valkey/valkey", "example/tools"),
    "a variable that the script reads": (
        "redis",
        *_TYPO,
        "before=",
        "read -r SEVRER < /name; before=",
    ),
    "a trace that is turned off": (
        "postgres",
        "-eu,",
        "-eux,",
        "PGPASSWORD=",
        "set +x; PGPASSWORD=",
    ),
    "init scripts in a ConfigMap elsewhere": (
        "postgres",
        "CREATE",
        "ALTER",
        "{name: orders-roles}",
        "{name: other}",
    ),
    "a sidecar that may replicate": (
        "redis",
        "replicas: 1",
        "replicas: 3",
        "/data}]",
        "/data}]\n        - {name: b, image: b}",
    ),
    "a claim for other files": ("redis", "mountPath: /data", "mountPath: /mnt/shared"),
    "a role from other manifests": (
        "mongodb",
        "verbs: [list]",
        "verbs: [get]",
        "kind: Role, name: carts",
        "kind: ClusterRole, name: a",
    ),
    "a cluster that uses all nodes": (
        "storage",
        ", {name: c}",
        "",
        "useAllNodes: false",
        "useAllNodes: true",
    ),
    "a comment that allows it": (
        "postgres",
        "-eo pipefail",
        "-e",
        "    pg_dump",
        "    # k8sha: allow LNT-005\n    pg_dump",
    ),
}


@pytest.mark.parametrize("reason", NOT_SHOWN)
def test_a_rule_is_silent_where_the_files_cannot_show_the_mistake(reason: str) -> None:
    assert findings(changed(*NOT_SHOWN[reason])) == []


def test_every_rule_has_a_case_and_is_documented() -> None:
    manual = (Path(__file__).parents[3] / "docs" / "lint.md").read_text()
    assert {case[0].split()[0] for case in MISTAKES} == {rule.id for rule in RULES}
    assert [rule.id for rule in RULES if rule.id not in manual] == []


def test_a_finding_does_not_quote_a_password() -> None:
    texts = changed(
        "mysql",
        ", GET_SOURCE_PUBLIC_KEY=1",
        ", SOURCE_PASSWORD='hunter2'",
        " --routines,",
        " -phunter2,",
    )
    assert [("hunter2" in json.dumps(finding.as_dict())) for finding in findings(texts)] == [
        False,
        False,
    ]


def test_a_script_that_cannot_be_parsed_is_unknown() -> None:
    texts = changed("postgres", "    pg_dump orders", "    ( pg_dump orders")
    result = lint(files.Texts([files.Text(name, text) for name, text in texts.items()]))
    assert ("LNT-006", "CronJob shop/orders-dump container dump") in [
        entry[:2] for entry in result.unknown
    ]


def test_the_check_on_a_cluster_reports_errors_of_workloads_and_cron_jobs() -> None:
    """Warnings are left to the linter, and a script in a ConfigMap is not read."""
    texts = changed(
        "postgres", "-D /volume/cluster", "-D /volume", "-eu,", "-eux,", "set -eo pipefail", ""
    )
    # An unread file may move the data directory.
    texts["postgres"] = texts["postgres"].replace("config_file=", "a=")
    objects = {
        document.root.plain()["kind"]: document.root.plain()
        for document in tree.parse(texts["postgres"])[0]
    }
    inventory = Inventory(
        workloads=[Workload(objects["StatefulSet"])], objects=lambda *_: [objects["CronJob"]]
    )
    assert [
        (result.subject, result.verdict, result.code) for result in templates(inventory, ["shop"])
    ] == [
        ("StatefulSet shop/orders", Verdict.FAILED, "clone-not-used"),
        ("CronJob shop/orders-dump", Verdict.PASSED, ""),
    ]
    assert [result.subject for result in templates(inventory, ["other"])] == [
        "StatefulSet shop/orders"
    ]


OBJECTS = {
    name: [document.root.plain() for document in tree.parse(text)[0]] for name, text in GOOD.items()
}
FIELDS = [(name, *path) for name, objects in sorted(OBJECTS.items()) for path in _fields(objects)]
VALUES = [None, [], {}, "x", "", 0, -1, True, [None], ["x"], [{}], {"x": "y"}, "${NAME}", "$(", "/"]


@given(st.sampled_from(FIELDS), st.sampled_from(VALUES))
def test_no_value_in_any_field_stops_the_linter(path: tuple[Any, ...], value: Any) -> None:
    parent = objects = {path[0]: copy.deepcopy(OBJECTS[path[0]])}
    for step in path[:-1]:
        parent = parent[step]
    parent[path[-1]] = value
    result = lint(
        files.Texts([files.Text("shop.yaml", "\n---\n".join(map(json.dumps, objects[path[0]])))])
    )
    assert result.objects >= len(OBJECTS[path[0]]) - 1


HANDBOOK = {
    "postgresql-ha-statefulset": """22 AVL-SEL-001 selects-no-pod; 59 LNT-009 traced-secret; 59 LNT-015 clone-not-used;
        59 LNT-016 two-passwords; 59 LNT-016 user-not-created; 59 LNT-016 replication-not-allowed;
        98 LNT-014 file-not-read; 98 LNT-014 file-not-read; 132 LNT-007 defined-later""",
    "mysql-ha-statefulset": """26 AVL-SEL-001 selects-no-pod; 54 LNT-006 missing-program; 71 LNT-018 old-xtrabackup;
        121 LNT-007 no-shell; 134 LNT-007 no-shell; 146 LNT-018 old-xtrabackup; 172 LNT-008 undefined-variable;
        172 LNT-009 traced-secret; 175 LNT-016 no-public-key; 232 LNT-016 not-resumed""",
    "mongodb-ha-statefulset": """33 LNT-014 entrypoint-bypassed; 68 LNT-006 missing-program; 77 LNT-006 missing-program;
        83 LNT-012 missing-permission; 84 LNT-018 old-driver""",
    "application-backup": """16 LNT-010 no-deadline; 54 LNT-005 no-pipefail; 54 LNT-011 no-routines;
        57 LNT-006 missing-program; 74 LNT-010 no-deadline; 100 LNT-005 no-pipefail; 103 LNT-006 missing-program;
        120 LNT-010 no-deadline; 153 LNT-006 missing-program; 170 LNT-010 no-deadline;
        197 LNT-010 compares-with-itself; 205 LNT-006 missing-program""",
    "volume-backup": "69 LNT-012 missing-permission; 75 LNT-013 prunes-all-snapshots; 75 LNT-013 snapshots-retained",
    "longhorn-system": """13 LNT-014 settings-not-read; 15 LNT-014 removed-setting; 16 LNT-014 removed-setting;
        19 LNT-019 replicas-may-share-node; 25 LNT-014 removed-setting; 34 LNT-014 removed-setting;
        35 LNT-014 removed-setting; 36 LNT-014 removed-setting; 46 LNT-014 removed-setting; 53 LNT-014 class-replaced;
        89 LNT-011 no-backup-target""",
    "ceph-rook-cluster": "10 LNT-018 old-ceph; 119 LNT-014 removed-setting",
    "velero-install": "89 LNT-011 selects-no-data; 125 LNT-011 no-single-transaction; 125 LNT-011 no-routines",
    "minio-ha": "",
    "stateful-app-ha": "",
}
"""By file: the line, rule and cause of each finding."""


def test_the_mistakes_of_the_handbook_are_found() -> None:
    """The files are linted together. They are next to the folder of test data, and not part of this repository."""
    folder = third_party.data("../handbook")
    actual: dict[str, list[str]] = {name: [] for name in HANDBOOK}
    for finding in lint(files.read([folder / f"{name}.yaml" for name in HANDBOOK])).findings:
        if finding.rule in RULES or finding.rule.id == "AVL-SEL-001":
            actual[Path(finding.path).stem].append(
                f"{finding.line} {finding.rule.id} {finding.code.split(':')[0]}"
            )
    assert actual == {
        name: [item.strip() for item in text.split(";") if item] for name, text in HANDBOOK.items()
    }
