"""The example applications, `k8sha init` and the action, as a team runs them. The README's example is in
test_guestbook.py."""

from __future__ import annotations

import shutil
from collections.abc import Iterator

import pytest
import yaml

from pytest_k8sha.clusters.providers.kind.engine import Engine
from tests.kind.example_project import DEV, Team, team_in
from tests.kind.kind_clusters import ROOT, Images


@pytest.fixture(scope="module")
def team(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Team]:
    with team_in(tmp_path_factory.mktemp("team"), engine, images) as created:
        yield created


def test_a_broken_shop_is_noticed(team: Team) -> None:
    """See data/broken_shop.py."""
    assert len(team.passes(f"broken_shop.py {DEV}")) == 3


def test_init_and_the_action(team: Team, images: Images) -> None:
    """The test that `k8sha init` writes passes by the lines of the action that it copies, and the summary says so."""
    team.run("k8sha init --ci github --package pytest-k8sha")
    action = yaml.safe_load(
        (team.home / "shop/.github/actions/pytest-k8sha/action.yml").read_text()
    )
    scripts = [step["run"] for step in action["runs"]["steps"] if "run" in step]
    *_, test, show = (script for script in scripts if "k8sha nightly" not in script)
    summary = team.home / "summary.md"
    output = team.run(
        test + show, NODE_IMAGE=images.node, TESTS="tests/cluster", GITHUB_STEP_SUMMARY=str(summary)
    )
    assert "1 passed" in output
    assert "passed" in summary.read_text()
    assert (team.home / "shop/k8sha-out/index.html").exists()


@pytest.mark.skipif(not shutil.which("helm"), reason="there is no helm on PATH; `ci/tools` gets it")
def test_the_chart_with_a_database(team: Team, postgres_image: str) -> None:
    """helm renders it, its hook runs, and a row survives a SIGKILL."""
    values = (
        shutil.copytree(ROOT / "examples" / "orders", team.home / "orders")
        / "chart"
        / "values.yaml"
    )
    values.write_text(
        values.read_text().replace("postgres:17", postgres_image).replace("999", "5432")
    )
    team.passes(f"test_chart.py {DEV}", "orders")


def test_the_shop_under_faults(team: Team) -> None:
    """Each fault is on the timeline of the report; users feel a crash, a lost node and a lost zone."""
    crash, node, zone = (
        result["timelines"][0] for result in team.passes(f"test_faults.py -k 'not drain' {DEV}")
    )
    first_faults = [timeline["faults"][0]["name"] for timeline in (crash, node, zone)]
    assert [name.split()[0] for name in first_faults] == ["pod", "node", "zone"]
    assert crash["windows"]
    assert node["windows"]
    assert zone["windows"]


def test_two_clusters(team: Team, images: Images) -> None:
    """Their pods reach each other, and the standby takes over. The second is named by its version of Kubernetes."""
    version = images.node.partition(":v")[2].rpartition(".")[0] or "1.34"
    west = f"--k8sha-cluster west=kind,nodes=1,subnet=1,kubernetes={version}"
    assert len(team.passes(f"two_clusters.py test_failover.py {DEV} {west}")) == 2
