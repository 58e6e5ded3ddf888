"""The time to lint a configuration file grows linearly with its size, whatever it is that grows."""

import json
import time  # noqa: TID251 - this measures CPU time

import pytest

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files

FACTOR = 8
MAX_RATIO = 20
"""Linear growth gives 8 or less, and quadratic growth up to 64. CPU time hardly depends on the load of the machine."""


def times(count, template):
    return "".join(template.replace("§", str(number)) for number in range(count))


DEFAULTS = "defaults\n mode tcp\n timeout server 5s\n"
API = "backend b§\n server a 10.0.0.1:6443 check\n server b 10.0.0.2:6443\n"
HAPROXY = {
    "servers": lambda n: DEFAULTS + "backend b\n" + times(n, " server s§ h§:6443 check\n"),
    "backends": lambda n: (
        DEFAULTS + times(n // 2, "frontend f§\n bind :§\n default_backend b§\n" + API)
    ),
    "acls": lambda n: (
        DEFAULTS
        + "frontend f\n"
        + times(n, " acl a§ path /§\n use_backend b§ if a§\n")
        + times(n, API)
    ),
    "unknown-backends": lambda n: (
        DEFAULTS + "frontend f\n" + times(n, " use_backend x§\n") + times(n, "backend b§\n")
    ),
    "defaults": lambda n: (
        DEFAULTS
        + times(n, " option o§\n default-server inter §\n stats auth u§:p\n")
        + times(n, API + " bind :1\n")
    ),
    "inheritance": lambda n: (
        "defaults d0\n"
        + "".join(f"defaults d{i + 1} from d{i}\n" for i in range(n))
        + times(n, API)
    ),
    "long-line": lambda n: (
        DEFAULTS + " default-server" + times(4 * n, " o§") + "\n" + times(n, API)
    ),
    "documents": lambda n: times(n // 2, "---\nlisten l§\n bind :1\n" + " # comment\n" * 10),
}

SCRIPT = 'vrrp_script s§ {\n script "pidof haproxy"\n weight 2\n}\n'
INSTANCE = "vrrp_instance v§ {\n virtual_router_id 1\n virtual_ipaddress {\n a§\n }\n track_script {\n s§\n }\n}\n"
KEEPALIVED = {
    "instances": lambda n: times(n, INSTANCE),
    "scripts": lambda n: times(n // 2, SCRIPT) + times(n // 2, INSTANCE),
    "tracked-scripts": lambda n: times(n, SCRIPT) + INSTANCE.replace("s§", times(n, "s§\n")),
    "addresses": lambda n: times(2, "---\n" + INSTANCE.replace("a§", times(8 * n, "a§\n"))),
    "hosts": lambda n: times(n // 2, "---\n" + INSTANCE.replace("a§", "10.0.0.1")),
    "sync-groups": lambda n: times(
        n // 2, "vrrp_sync_group g§ {\n group {\n v§\n }\n}\n" + INSTANCE
    ),
    "long-line": lambda n: (
        "vrrp_instance v {\n}\n"
        + times(n, INSTANCE.replace("\n", " "))
        + "# k8sha: allow LNT-001\n"
    ),
    "nesting": lambda n: "vrrp_instance v {\n" + "a {\n" * 8 * n + "}\n" * 8 * n + "}\n",
    "like-yaml": lambda n: times(
        n, "vrrp_instance v§:\n  virtual_router_id 1\n  # a comment of some length\n"
    ),
}


def backup_job(script):
    container = {"name": "backup", "image": "postgres:16", "command": ["bash", "-c", script]}
    spec = {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}}
    return json.dumps(
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "backup"}, "spec": spec}
    )


RULES = "groups:\n- name: g\n  rules:\n"
SHAPES = {
    "shell-dumps": lambda n: backup_job(times(n // 3, "pg_dump -h h§ | gzip > /backup/§\n")),
    "shell-optional-program": lambda n: backup_job(
        times(n // 2, "mysql -e 'select §'\n") + "which mysql"
    ),
    "prometheus-rules": lambda n: RULES + times(n // 3, "  - alert: A§\n    expr: m§ > 1\n"),
    "prometheus-matchers": lambda n: (
        RULES + "  - alert: A\n    expr: m{" + times(2 * n, 'l§="a",') + "} > 1\n"
    ),
    **{f"haproxy-{name}": shape for name, shape in HAPROXY.items()},
    **{f"keepalived-{name}": shape for name, shape in KEEPALIVED.items()},
}


def cpu_seconds(name, text, runs):
    path = {"haproxy": "haproxy.cfg", "keepalived": "keepalived.conf"}.get(name.partition("-")[0])
    texts = files.Texts(
        [files.Text(path if path and not text.startswith("---") else "all.yaml", text)]
    )
    seconds = []
    for _ in range(runs):
        start = time.thread_time()
        result = lint(texts)
        seconds.append(time.thread_time() - start)
        assert result.judged
        assert not result.unreadable
    return min(seconds)


def ratio(name, size=300):
    small = cpu_seconds(name, SHAPES[name](size), 3)
    return cpu_seconds(name, SHAPES[name](FACTOR * size), 2) / small


@pytest.mark.parametrize("name", SHAPES)
def test_eight_times_the_input_takes_about_eight_times_as_long(name):
    assert ratio(name) < MAX_RATIO
