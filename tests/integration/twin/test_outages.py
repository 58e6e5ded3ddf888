"""The commands in docs/performance.md name the cause of each public outage, and no longer do once it is corrected."""

from __future__ import annotations

import re
import shutil
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import yaml

from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results import load
from tests.beside import served
from tests.conftest import kept
from tests.integration.helpers.commands import COMMAND, COMMAND_TIMEOUT, ROOT, Home

FIXTURES = ROOT / "fixtures" / "outages"
PAGE = (ROOT / "docs" / "performance.md").read_text().partition("## Public outages\n\n")[2]
REGISTRY = "localhost:5000"
CAUSES = {
    "gitlab-2017": ("dumps", "no backup"),
    "moonlight-2019": ("moonlight/web over nodes", "no constraint"),
    "ravelin-2019": ("ravelin/api", "missing-prestop"),
    "blue-matador-2019": ("blue-matador/fluentd", "limits.memory"),
    "jetstack-2019": ("opa", "blocks-system-pods"),
    "grafana-2019": ("cortex/ingester", "preempted"),
    "loveholidays-2019": ("loveholidays/search", "missing-budget"),
    "skyscanner-2021": ("Namespace flights", "delete"),
    "grafana-2022": ("Service loki/distributor", "6 → 1"),
    "reddit-2023": ("BGPPeer route-reflectors", "node-role.kubernetes.io/master"),
    "bitnami-2025": ("bitnami/redis", "missing-image"),
    "circleci-2023": ("kube-proxy", "proxy-kubelet-skew"),
}
"""Part of the finding's subject, and part of its code or message."""


def rows(heading):
    section = PAGE.split(f"### {heading}\n")[1].split("\n#")[0]
    return {
        name.lower().replace(" ", "-"): row
        for name, row in re.findall(r"(?m)^\| \[(.+?)\](.*)", section)
    }


DOCUMENTED = {
    name: re.search(r"`k8sha (?P<command>.+?)` \| (?P<check>[A-Z0-9-]+):", row)
    for name, row in (rows("Warned") | rows("Warned under an assumption")).items()
}


class Registry(BaseHTTPRequestHandler):
    """Has only the images of the repository ``mirror``."""

    def do_HEAD(self):
        exists = self.path.startswith("/v2/mirror/")
        self.send_response(200 if exists else 404)
        self.send_header(
            "Content-Type",
            "application/vnd.oci.image.index.v1+json" if exists else "application/json",
        )
        self.end_headers()

    def do_GET(self):
        self.do_HEAD()
        self.wfile.write(b'{"errors": [{"code": "MANIFEST_UNKNOWN"}]}')

    def log_message(self, *_):
        pass


class Source:
    """One cluster with all set-ups."""

    def __init__(self, home, registry):
        self.home, self.registry, self.cluster = home, registry, home.kept("lab", Impact.DISRUPT)
        self.folder = shutil.copytree(FIXTURES, home.work / "outages")

    def joined(self, name):
        text = "---\n".join(path.read_text() for path in sorted(self.folder.glob(f"*/{name}")))
        return text.replace(REGISTRY, self.registry)

    def apply(self, name):
        self.cluster.apply(list(yaml.safe_load_all(self.joined(name))))
        eventually(self._is_settled, timeout=COMMAND_TIMEOUT)

    def _is_settled(self):
        for kind, counts in (
            ("Deployment", ("replicas", "updatedReplicas", "readyReplicas")),
            ("DaemonSet", ("updatedNumberScheduled", "numberReady")),
        ):
            for obj in self.cluster.resource("apps/v1", kind).list():
                status, desired = obj["status"], obj["spec"].get("replicas", 3)
                is_observed = status.get("observedGeneration") == obj["metadata"]["generation"]
                if not is_observed or any(status.get(count, 0) != desired for count in counts):
                    return False
        return not any(map(is_being_deleted, self.cluster.resource("v1", "Pod").list()))

    def run(self, command, outage=""):
        verb, *arguments = command.replace(REGISTRY, self.registry).split()
        done = processes.run(
            [*COMMAND, verb, "--cluster", "prod=context:lab", *arguments],
            env={**self.home.env, "KUBECONFIG": self.cluster.state.kubeconfig},
            cwd=self.folder / outage,
            timeout=COMMAND_TIMEOUT,
            check=False,
        )
        assert done.code in {0, 1}, done.stderr
        return {
            result.name: result
            for result in load([self.folder / outage / "k8sha-out" / "record.jsonl"]).results
        }


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    home = Home(tmp_path_factory.mktemp("outages"))
    with (
        served(ThreadingHTTPServer(("127.0.0.1", 0), Registry)) as registry,
        kept(home.state, re.search(r"k8sha up --cluster (\S+)", PAGE)[1]),
    ):
        yield Source(home, f"127.0.0.1:{registry.server_port}")


@pytest.fixture(scope="module")
def before(source):
    """The results of each documented command. To save time, the plain runs are merged, and sweeps are skipped."""
    source.apply("cluster.yaml")
    commands = {name: row["command"] for name, row in DOCUMENTED.items()}
    plain = {
        name: text[4:]
        for name, text in commands.items()
        if text.startswith("run ") and ".yaml" not in text
    }
    commands |= dict.fromkeys(plain, f"run {' '.join(plain.values())}")
    run = cache(source.run)
    return {
        name: run(
            text.replace("whatif", "whatif --skip AVL-WIF-003,AVL-CHG-006"),
            name if ".yaml" in text else "",
        )
        for name, text in commands.items()
    }


@pytest.fixture(scope="module")
def corrected(source, before):
    """The results of one run with all corrections."""
    source.apply("corrected.yaml")
    (source.folder / "change.yaml").write_text(source.joined("corrected-change.yaml"))
    (source.folder / "gitlab-2017" / "bucket" / "today.sql").write_text("SELECT 1;\n" * 200)
    return source.run(
        f"run {' '.join(row['check'] for row in DOCUMENTED.values())} --check-registry {REGISTRY} -- "
        "--k8sha-restore=gitlab-2017/restore.yaml --k8sha-upgrade=1.35 --k8sha-change=change.yaml "
        "--k8sha-base=skyscanner-2021/cluster.yaml"
    )


def warnings(outage, result):
    subject, cause = CAUSES[outage]
    failed = [f for f in result.findings if f.verdict == "failed" and subject in f.subject]
    return [f for f in failed if cause in f"{f.code} {f.seen}"]


def test_the_page_lists_every_set_up():
    folders = sorted(path.name for path in FIXTURES.iterdir())
    assert sorted([*DOCUMENTED, *rows("Missed")]) == folders
    assert DOCUMENTED.keys() == CAUSES.keys()


@pytest.mark.parametrize("outage", CAUSES)
def test_the_documented_command_names_the_cause(outage, before):
    result = before[outage][DOCUMENTED[outage]["check"]]
    assert warnings(outage, result), (result.reason, result.findings)


@pytest.mark.parametrize("outage", CAUSES)
def test_the_correction_removes_the_warning(outage, corrected):
    """The check may still fail for the set-up of another outage."""
    result = corrected[DOCUMENTED[outage]["check"]]
    assert result.verdict in {"passed", "failed"}, result.reason
    assert not warnings(outage, result)
