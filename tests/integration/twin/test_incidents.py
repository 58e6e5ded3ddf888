"""On clusters as they were before public outages, the ten entries of `k8sha check` name the causes."""

from __future__ import annotations

import csv

import pytest

from tests.integration.helpers import incidents
from tests.integration.helpers.commands import ROOT, Home

WARNED = {
    "moj-2023-07-25": ("memory-near-limit", "moj-2023-07-25/prometheus"),
    "moj-2024-04-15": ("start-near-probe-limit", "moj-2024-04-15/prometheus"),
    "buildkite": ("volume-nearly-full", "buildkite/data"),
    "posthog-2025": ("node-cpu-nearly-full", "posthog-2025"),
    "loveholidays-2020": ("pod-range-nearly-full", "10.8.0.0/19"),
    "moj-2023-07-21": ("more-pods-than-addresses", "aws-node"),
    "github-2020": ("restart-needs-registry", "github-2020/web"),
    "moj-2023-09-18": ("new-nodes-differ", "moj-2023-09-18-new"),
}
"""The cause, and part of the subject or code of one of its findings."""


@pytest.fixture(scope="module")
def entries(tmp_path_factory):
    home = Home(tmp_path_factory.mktemp("incidents"))
    # Losing and draining every node takes long, and none of these causes needs it.
    skipped = "AVL-WIF-001,AVL-WIF-002,AVL-WIF-003,AVL-WIF-005"
    return incidents.check(home, list(WARNED), f"--skip={skipped}")


@pytest.mark.parametrize("name", WARNED)
def test_one_of_the_ten_entries_names_the_cause(name, entries):
    cause, culprit = WARNED[name]

    problems = [p for entry in entries[name] for p in entry.problems if p.cause == cause]
    named = [f"{f.subject} {f.code}" for problem in problems for f in problem.findings]

    assert any(culprit in text for text in named), [entry.title for entry in entries[name]]


def test_the_manual_has_the_score_of_the_labels():
    with (incidents.FIXTURES / "logs.csv").open() as file:
        inside = [row for row in csv.DictReader(file) if row["before"] != "outside"]

    scores = []
    for column in ("after", "popeye", "polaris"):
        warned = [row for row in inside if row[column] == "warned"]
        assert all(incidents.Incident.load(row["setup"]).objects for row in warned)
        scores.append(str(len(warned)))

    page = (ROOT / "docs" / "performance.md").read_text()
    assert f"| {len(inside)} | {' | '.join(scores)} |" in page
