"""Commands that read a damaged record warn about it."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.safety.hash_chain import Record


@pytest.fixture(autouse=True)
def input_files(tmp_path, monkeypatch):
    """Provides a list of services, an intact record, and a copy of it with a truncated second line."""
    monkeypatch.chdir(tmp_path)
    Path("bia.yaml").write_text("services:\n- {name: web, criticality: low, rto: 1h, rpo: 5m}\n")

    with Record(tmp_path / "intact.jsonl", "run") as record:
        for kind in ("run.start", "note", "run.end"):
            record.append(kind)

    first, second, third = Path("intact.jsonl").read_text().splitlines(keepends=True)
    Path("truncated.jsonl").write_text(f"{first}{second[:30]}\n{third}")


def damage_warnings(*arguments):
    output = CliRunner().invoke(app, arguments).output
    return [line for line in output.splitlines() if "damaged" in line]


def test_an_intact_record_causes_no_warning():
    assert damage_warnings("calendar", "bia.yaml", "--records", "intact.jsonl") == []


@pytest.mark.parametrize(
    "command", ["report", "report intact.jsonl --compare", "calendar bia.yaml --records"]
)
def test_one_warning_names_the_file_and_the_line(command, tmp_path):
    path = str(tmp_path / "truncated.jsonl")

    (warning,) = damage_warnings(*command.split(), path)

    assert path in warning
    assert "line 2" in warning
