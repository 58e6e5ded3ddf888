"""`k8sha nightly` over several nights. The records are written by the tests; real runs are in tests/integration."""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner, Result

from pytest_k8sha import results as reports
from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.production import nightly
from pytest_k8sha.clusters.capabilities import Capabilities
from pytest_k8sha.core.errors import EnvironmentFailure, ProgramFailed
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import Record, files
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.nightly import metrics
from pytest_k8sha.results.formats import exports, junit
from tests.beside import served
from tests.unit.results.recovery import samples
from tests.unit.results.test_exposure import OWNERS, lab_may, owned_by_lab
from tests.unit.results.test_findings import NEW, NO_BUDGET, WEB
from tests.unit.results.test_findings import failed as failed_check
from tests.unit.results.test_model import result
from tests.webhook import Webhook, webhook

MONITORING = Path(__file__).parents[3] / "templates" / "monitoring"
OUT, NIGHTS = Path("k8sha-nightly"), Path("k8sha-records", "nights")
CHECK = "APP-PDB-001"
"""A user's check. Its findings are problems, whatever the bundled rules take for a suggestion."""
failed = partial(failed_check, check=CHECK)


@dataclass
class Site:
    """Clusters that have what a test says, and a receiver. A cluster without a result is down."""

    hook: Webhook
    patch: pytest.MonkeyPatch
    clusters: tuple[str, ...] = ("east",)
    uid: str = "uid-1"
    nights: int = 0
    facts: dict[str, Any] = field(default_factory=dict)
    unread: dict[str, str] = field(default_factory=dict)

    def night(self, data: dict[str, Any] | list[dict[str, Any]] | None, *options: str) -> Result:
        def observe(name: str, path: Path, earlier: Path | None) -> None:
            if data is None:
                raise ProgramFailed("no answer")
            with Record(path, f"run-{self.nights}-{name}") as record:
                record.append("run.start", {"clusters": [name]})
                record.append(
                    "cluster", {"name": name, "uid": self.uid, "made": False, **self.facts}
                )
                for item in (
                    result("passed", "AVL-API-001"),
                    *(data if isinstance(data, list) else [data]),
                ):
                    record.append("result", {**item, "cluster": name})
                record.append("run.end", {"other_failures": 0, "unread": {name: self.unread}})

        self.nights += 1
        self.hook.bodies.clear()
        self.patch.setattr(nightly, "observer_of", lambda *_: (list(self.clusters), observe))
        arguments = [
            "nightly",
            "--debug",
            f"--night=n{self.nights}",
            f"--notify={self.hook.url}",
            *options,
        ]
        return CliRunner().invoke(app, arguments)

    def alarm(self, data: dict[str, Any] | None, *options: str) -> str:
        """The one notification of a night, with which the exit code agrees; empty without one."""
        done = self.night(data, *options)
        assert done.exit_code == len(self.hook.bodies) <= 1, done.output
        return "".join(f"{body['title']}\n{body['text']}" for body in self.hook.bodies)


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    monkeypatch.chdir(tmp_path)
    with webhook() as hook:
        yield Site(hook, monkeypatch)


def test_only_a_new_finding_notifies(site: Site) -> None:
    """Also where its check failed before, and again when it comes back; with subject, check, remedy and reason."""
    assert "every problem is new" in site.alarm(failed(WEB))
    assert not site.alarm(failed(WEB))
    text = site.alarm(failed(WEB, NEW, remedy="add a budget", why="a drain stops it"))
    assert text.startswith("k8sha on east: 1 new problem (1 high)")
    assert all(
        part in text
        for part in (NEW, "APP-PDB-001", "add a budget", "a drain stops it", "since 2026-03-02")
    )
    assert WEB not in text
    assert NO_BUDGET not in text  # what a check observed can quote the cluster
    assert not site.alarm(failed(NEW))
    assert WEB in site.alarm(failed(WEB, NEW))
    site.uid = "another-cluster"
    assert "2 new problems" in site.alarm(failed(WEB, NEW))


PAYMENTS = "Deployment pay/api"


def test_each_team_gets_only_its_own_problems(site: Site) -> None:
    """In its notification, its page and the metrics. A failed receiver repeats only its own team's findings."""
    site.facts = {"teams": {"shop": "storefront", "pay": "payments"}}
    data = failed(WEB, PAYMENTS)
    with webhook() as shop, webhook() as pay, webhook(400) as broken:
        site.patch.setenv("SHOP", shop.url)
        options = [
            "--team-pages",
            "--notify-team=storefront=env:SHOP",
            "--team-link=https://example.com/{night}/{team}",
        ]
        assert site.night(data, f"--notify-team=payments={broken.url}", *options).exit_code == 3
        assert site.night(data, "--notify-team=payments=env:NOT_SET", *options).exit_code == 3
        assert site.night(data, f"--notify-team=payments={pay.url}", *options).exit_code == 1
        assert site.night(data, f"--notify-team=payments={pay.url}", *options).exit_code == 0
        assert (
            "unknown team: 'nobody'" in site.night(data, f"--notify-team=nobody={pay.url}").output
        )
    for hook, team, own, other in (
        (shop, "storefront", WEB, "pay/"),
        (pay, "payments", PAYMENTS, "shop/"),
    ):
        (body,) = hook.bodies
        assert body["title"] == f"k8sha for team {team} on east: 1 new problem (1 high)"
        for text in (json.dumps(body), (NIGHTS / "n4" / "teams" / team / "index.html").read_text()):
            assert (own in text, other in text) == (True, False)
    assert shop.bodies[0]["link"] == "https://example.com/n1/storefront"
    site.night(None)
    gauge = 'k8sha_open_problems{cluster="east",team="payments",severity="high"}'
    assert f"{gauge} 1" in (OUT / "k8sha.prom").read_text()
    site.night(failed(WEB))
    assert f"{gauge} 0" in (OUT / "k8sha.prom").read_text()


def test_a_filtered_night_resolves_nothing_of_other_teams(site: Site) -> None:
    """Their findings stay in the baseline, and their new ones are not reported."""
    site.facts = {"teams": {"shop": "storefront", "pay": "payments"}}
    site.alarm(failed(WEB, PAYMENTS))
    assert not site.alarm(failed(WEB, NEW, PAYMENTS), "--team=payments")
    assert "storefront" not in (OUT / "k8sha.prom").read_text()
    text = site.alarm(failed(WEB, NEW, PAYMENTS))
    assert (NEW in text, WEB in text) == (True, False)


def test_only_the_record_has_patches(site: Site) -> None:
    """The notification gives the command that prints them."""
    data = failed(WEB)
    change = {
        "action": "patch",
        "api_version": "apps/v1",
        "kind": "Deployment",
        "name": "web",
        "body": {"marker": 1},
    }
    data["findings"][0]["fix"] = {"summary": "Patch it.", "changes": [change]}
    assert "Patch: k8sha fix " in site.alarm(data)
    assert (
        "marker" not in json.dumps(site.hook.bodies) + (NIGHTS.parent / "baseline.json").read_text()
    )
    assert not site.alarm(data)


def test_an_outage_notifies_and_makes_nothing_new(site: Site) -> None:
    """A lost cluster is reported every night and an open check once. Known findings stay, in the metrics too."""
    site.alarm(failed(WEB))
    for _ in range(2):
        assert "NOT CHECKED east" in site.alarm(None, "--keep=1")
    assert sorted(path.name for path in NIGHTS.iterdir()) == ["n1", "n3"]
    assert 'severity="high",state="known"} 1' in (OUT / "k8sha.prom").read_text()
    assert f"NO VERDICT {CHECK}" in site.alarm(result("inconclusive", CHECK))
    assert not site.alarm(result("inconclusive", CHECK))
    assert not site.alarm(failed(WEB))


def test_github_accepts_the_sarif_of_a_usual_night(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    """GitHub rejects an unsuccessful invocation and too many results. Only a lost cluster makes it unsuccessful."""

    def run(data: dict[str, Any] | None) -> tuple[bool, list[str], int]:
        site.night(data)
        (log,) = json.loads((OUT / "findings.sarif").read_text())["runs"]
        (invocation,) = log["invocations"]
        levels = [note["level"] for note in invocation["toolExecutionNotifications"]]
        return invocation["executionSuccessful"], levels, len(log["results"])

    assert run(result("inconclusive", CHECK)) == (True, ["warning"], 1)
    assert not run(None)[0]
    monkeypatch.setattr(exports, "_MOST_RESULTS", 1)
    assert run(failed(WEB, NEW)) == (True, ["warning"], 1)


def test_a_right_that_is_taken_away_notifies(site: Site) -> None:
    """A check that does not apply is silent; one that may not find out whether it applies is not."""
    assert not site.alarm(result("not evaluated", CHECK))
    (reason,) = Capabilities(forbidden={"zones": "403 Forbidden"}).missing(["zones>=2"])
    assert "403 Forbidden" in site.alarm(result("not evaluated", CHECK, reason=reason))


def test_findings_beyond_the_record_notify_by_their_number(site: Site) -> None:
    """The record names one of 3,000."""
    site.alarm(failed(WEB, subjects={"failed": 3000}))
    assert not site.alarm(failed(WEB, subjects={"failed": 3000}))
    assert "3,001 findings" in site.alarm(failed(WEB, subjects={"failed": 3001}))


def test_a_lost_notification_is_sent_again(site: Site) -> None:
    """The baseline moves only when each receiver has accepted it."""
    with webhook(400) as broken:
        assert site.night(failed(WEB), f"--notify={broken.url}").exit_code == 3
    assert 'k8sha_notification_failed{cluster="east"} 1' in (OUT / "k8sha.prom").read_text()
    assert WEB in site.alarm(failed(WEB))


def test_a_finding_is_accepted_by_the_id_in_the_notification(site: Site) -> None:
    """SARIF and JUnit show it as accepted. The end of its exception notifies once, and fails each night."""
    site.alarm(failed(WEB))
    id_ = site.hook.bodies[0]["data"]["findings"][0]["id"]
    CliRunner().invoke(
        app, ["accept", id_, f"--record={OUT}", "--until=2999-01-01", "--reason=by design"]
    )
    assert not site.alarm(failed(WEB), "--fail-on=any")
    (finding,) = json.loads((OUT / "findings.sarif").read_text())["runs"][0]["results"]
    assert finding["partialFingerprints"] == {
        "k8shaFinding/v1": id_,
        "primaryLocationLineHash": id_,
    }
    assert "by design" in finding["suppressions"][0]["justification"]
    assert junit.headline(junit.read(OUT / "junit.xml")) == "1 test passed"
    path = Path("exceptions.yaml")
    path.write_text(path.read_text().replace("2999", "2020"))
    assert "Its exception has expired" in site.alarm(failed(WEB))
    assert (site.night(failed(WEB)).exit_code, site.hook.bodies) == (1, [])


def test_each_output_names_a_dead_shard(site: Site) -> None:
    """Of four shards over eight clusters one dies after its first cluster, and one never starts."""
    site.clusters = tuple(f"c{number}" for number in range(8))
    for shard in range(3):
        assert not site.alarm(failed(("Pod a/<b>", "\x1b[31m")), "--night=n", f"--shard={shard}/4")
    (NIGHTS / "n" / "record-c6.jsonl").unlink()
    (NIGHTS / "n" / "shard-2.json").write_text('{"time": "02:01", "done": false}')
    text = site.alarm(None, "--night=n", "--shard=4/4", "--silence=0.05")
    for output in (
        text,
        *((OUT / name).read_text() for name in ("index.html", "junit.xml", "findings.sarif")),
    ):
        assert "cluster c6 was not checked: shard 2 of 4 died" in output
        assert "cluster c7 was not checked: shard 3 of 4 never started" in output
    assert sorted(cluster.name for cluster in reports.load(files(NIGHTS / "n")).missing) == [
        "c3",
        "c6",
        "c7",
    ]
    assert junit.headline(junit.read(OUT / "junit.xml")) == "6 of 11 tests failed"


@pytest.mark.parametrize("baseline", ["{", '{"nights": [".."]}'])
def test_a_damaged_baseline_notifies(site: Site, baseline: str) -> None:
    """It is neither taken for a first night, nor does it name a folder to delete."""
    NIGHTS.mkdir(parents=True)
    (NIGHTS.parent / "baseline.json").write_text(baseline)
    assert site.night(failed(WEB)).exit_code == 3
    assert "baseline.json is damaged" in site.hook.bodies[0]["text"]


@pytest.mark.parametrize(
    "option", ["--shard=5/4", "--night=../x", "--records=gs://b", "--listen=80", "--push=host"]
)
def test_a_mistake_changes_nothing(site: Site, option: str) -> None:
    """The message has the value."""
    done = site.night(failed(WEB), option)
    assert (done.exit_code, list(Path().iterdir())) == (2, [])
    assert option.partition("=")[2] in done.output


def test_a_cluster_that_hangs_ends_at_its_time_limit(site: Site) -> None:
    """A program that never ends stands in for pytest."""
    hanging = [sys.executable, "-c", "import signal; signal.pause()"]
    site.patch.setattr("pytest_k8sha.nightly.observer.quiet_pytest", lambda *_: (hanging, {}))
    done = CliRunner().invoke(
        app, ["nightly", "--cluster=a=context", "--timeout=0.1", f"--notify={site.hook.url}"]
    )
    assert done.exit_code == 1
    assert "did not end within 0.1 s" in site.hook.bodies[0]["text"]


def test_metrics_are_pushed_and_served(site: Site) -> None:
    """A PUT replaces the group. A refusal is an error, without the password."""
    requests: list[Request] = []

    def gateway(request: Request) -> Response:
        requests.append(request)
        return Response(401 if "Authorization" in request.headers else 200)

    with served(Server("127.0.0.1:0", gateway)) as server:
        site.alarm(failed(WEB), f"--push=http://127.0.0.1:{server.server_port}")
        with pytest.raises(EnvironmentFailure, match=r"^the Pushgateway 127.0.0.1 answered 401: $"):
            metrics.push(f"http://user:secret@127.0.0.1:{server.server_port}", "")
    text = (OUT / "k8sha.prom").read_text()
    assert (requests[0].method, requests[0].path, requests[0].body.decode()) == (
        "PUT",
        "/metrics/job/k8sha",
        text,
    )
    with metrics.serving("127.0.0.1:0", text) as port:
        assert http_request.ask("GET", f"http://127.0.0.1:{port}/metrics", timeout=30).text == text


@pytest.mark.skipif(
    not shutil.which("promtool"), reason="there is no promtool on PATH; `ci/tools` gets it"
)
def test_alerts_and_dashboard_follow_the_newest_night(site: Site) -> None:
    """The metrics of three nights, each scraped once from another pod; then no more. Each panel has data."""
    series = []
    with webhook(400) as broken:
        critical = failed(WEB, severity="critical")
        for day, night in enumerate([(critical,), (critical,), (None, f"--notify={broken.url}")]):
            site.night(*night)
            text = (OUT / "k8sha.prom").read_text()
            processes.run(["promtool", "check", "metrics"], stdin=text.encode(), timeout=60)
            for name, value in (
                line.rsplit("} ", 1) for line in text.splitlines() if not line.startswith("#")
            ):
                values = "_ " * 24 * day + (str(day * 86400) if "timestamp" in name else value)
                series.append({"series": f'{name},instance="pod-{day}"}}', "values": values})
    firing = {
        "5h": ["NewFindings"],
        "25h": ["CriticalFindings"],
        "49h": ["CriticalFindings", "ClusterNotJudged", "NotificationFailed"],
        "80h": ["RunOverdue", "MetricsAbsent"],
    }
    alerts = 'count by (alertname) (ALERTS{alertstate="firing"})'
    expected = [
        (alerts, time, [f'{{alertname="K8sha{name}"}}' for name in names])
        for time, names in firing.items()
    ]
    panels = json.loads((MONITORING / "dashboard.json").read_text().replace("$cluster", "east"))[
        "panels"
    ]
    expected += [(f"group({panel['targets'][0]['expr']})", "5h", ["{}"]) for panel in panels]
    queries = [
        {
            "expr": query,
            "eval_time": time,
            "exp_samples": [{"labels": labels, "value": 1} for labels in samples],
        }
        for query, time, samples in expected
    ]
    test = {"interval": "1h", "input_series": series, "promql_expr_test": queries}
    suite = {
        "rule_files": [str(MONITORING / "alerts.yaml")],
        "evaluation_interval": "1h",
        "tests": [test],
    }
    Path("test.yaml").write_text(yaml.safe_dump(suite))
    done = processes.run(["promtool", "test", "rules", "test.yaml"], timeout=120, check=False)
    assert done.code == 0, done.stdout + done.stderr


def test_each_night_updates_the_history_page(site: Site) -> None:
    """A page that cannot be written does not change the exit code."""
    page = NIGHTS.with_name("history.html")
    for count in ("1 night", "2 nights"):
        site.night(failed(WEB))
        assert f"{count} with data" in page.read_text()
    page.unlink()
    page.mkdir()
    done = site.night(failed(WEB))
    assert (done.exit_code, "history.html was not updated" in done.stderr) == (0, True)


def test_a_team_is_notified_once_that_another_can_read_its_secrets(site: Site) -> None:
    site.facts = {"teams": OWNERS}
    data = result(
        "failed", "TEN-ACC-001", findings=owned_by_lab(lab_may()), suite="tenancy", unfinished=""
    )
    with webhook() as shop:
        for code in (1, 0):
            assert (
                site.night(data, "--team-pages", f"--notify-team=shop={shop.url}").exit_code == code
            )
    (body,) = shop.bodies
    for text in (json.dumps(body), (NIGHTS / "n2" / "teams" / "shop" / "index.html").read_text()):
        assert ("secrets-exposed" in text, "ann-of-lab" in text) == (True, False)
    assert "secrets-exposed" not in json.dumps(site.hook.bodies)


def test_the_message_counts_the_recovery_points(site: Site) -> None:
    points = samples.coverage(samples.point(), samples.database(status="unknown"))

    done = site.night([failed(WEB), points])

    assert "shop/pg" in done.output
    assert "1 unknown, 1 backed up" in site.hook.bodies[0]["text"]
