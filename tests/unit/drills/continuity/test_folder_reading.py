"""Which files of a folder are read as continuity files."""

from pathlib import Path

import pytest

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.drills.continuity import files as continuity

SERVICE = "- {name: web, criticality: low, rto: 1h, rpo: 5m}\n"


def test_an_upper_case_extension_is_read(tmp_path):
    (tmp_path / "BIA.YAML").write_text(f"services:\n{SERVICE}")

    assert continuity.load([tmp_path]).counts["service"] == 1


def test_the_file_of_another_tool_is_skipped(tmp_path):
    (tmp_path / "bia.yaml").write_text(f"services:\n{SERVICE}")
    (tmp_path / "other-tool.yaml").write_text("Services:\n- {name: web, port: 80}\n")

    assert continuity.load([tmp_path]).counts["service"] == 1


def test_each_invalid_file_is_reported_instead_of_skipped(tmp_path):
    (tmp_path / "valid.yaml").write_text(f"services:\n{SERVICE}")
    (tmp_path / "misspelt.yaml").write_text(f"Services:\n{SERVICE}")
    (tmp_path / "mapping.yaml").write_text("services:\n  web: {rto: 1h}\n")
    (tmp_path / "broken.yaml").write_text("services: [\n", encoding="utf-16")

    with pytest.raises(FileProblems) as caught:
        continuity.load([tmp_path])

    reported = {Path(problem.path).name for problem in caught.value.problems}
    assert reported == {"misspelt.yaml", "mapping.yaml", "broken.yaml"}
