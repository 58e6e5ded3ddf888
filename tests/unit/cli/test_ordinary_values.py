"""Values as people type them, in files and options. Each is read as it is meant, or refused with its line."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from tests.unit.audits.command import k8sha

DRILL = "scenario: A test.\npeople: {operator: Ann, witness: Ben, approver: Cem}\n"


@pytest.fixture(autouse=True)
def _in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def check_objectives(*rtos, code=0):
    """Each service depends on the next, whose RTO must not be longer."""
    services = []
    for number, rto in enumerate(rtos):
        needs = [f"s{number + 1}"] if number + 1 < len(rtos) else []
        services.append(
            {
                "name": f"s{number}",
                "criticality": "low",
                "rto": rto,
                "rpo": "1m",
                "dependencies": needs,
            }
        )
    Path("bia.yaml").write_text(yaml.safe_dump({"services": services}))
    return k8sha("bcp check bia.yaml", code)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("20 minutes", "20m"),
        ("1 Hour", "60m"),
        ("2H", "2h"),
        ("2 hrs", "2h"),
        ("1 hour and 30 minutes", "90m"),
        ("1 day, 2 hours", "26h"),
        (".5h", "30m"),
        ("2w", "14d"),
        ("1 year", "365d"),
        ("30分钟", "30m"),
    ],
)
def test_a_duration_is_read_as_it_is_meant(typed, meant):
    check_objectives(meant, typed, meant)


@pytest.mark.parametrize("typed", ["1M", "1 month", "1,5h", "1h30", "4 business hours"])
def test_an_ambiguous_duration_is_refused(typed):
    assert "bia.yaml:" in check_objectives(typed, code=2)


def test_an_option_in_seconds_takes_a_unit():
    k8sha("install -- --timeout 45m --silence '10 minutes' --linger 90")
    k8sha("install -- --timeout 2d", 2)


def test_a_number_in_a_string_field_is_that_string():
    Path("fleet.yaml").write_text(
        "clusters: {us: &base {provider: context, argument: 2024}, eu: {<<: *base}}"
    )
    Path("a.drill.yaml").write_text(DRILL + "steps: [{name: 1, command: [sleep, 0], timeout: 30s}]")

    k8sha("install --fleet fleet.yaml")
    k8sha("drill check a.drill.yaml")


def test_a_second_document_of_a_fleet_is_refused():
    one = "clusters: {NAME: {provider: context}}\n"
    Path("fleet.yaml").write_text("---\n" + one.replace("NAME", "eu") + "---\n# nothing\n")
    k8sha("install --fleet fleet.yaml")

    Path("fleet.yaml").write_text(one.replace("NAME", "eu") + "---\n" + one.replace("NAME", "us"))

    assert "fleet.yaml:3" in k8sha("install --fleet fleet.yaml", 2)


@pytest.mark.parametrize("text", ["", "# None so far.", "---\n# None so far.\n"])
def test_a_file_of_exceptions_may_have_only_comments(text):
    Path("accepted.yaml").write_text(text)

    k8sha("install --exceptions accepted.yaml")


@pytest.mark.parametrize(
    ("size", "code"),
    [
        *((size, 0) for size in ("1Mi", "2 MiB", "1.5GB", "10k", "1_000", "1.000.000", "1e6")),
        *((size, 2) for size in ("1.000", "'1.000'", "'1,000'", "1m", "1 Mbit")),
    ],
)
def test_a_size_has_a_unit_or_is_unambiguous(size, code):
    Path("dumps").mkdir()
    Path("restore.yaml").write_text(f"objectStores: [{{name: a, folder: dumps, min_size: {size}}}]")
    clusters = "clusters: {eu: {provider: local, restore: restore.yaml}}\n"
    Path("a.drill.yaml").write_text(DRILL + clusters + "steps: [{name: A, verify: RST-OBJ-002}]")

    output = k8sha("drill check a.drill.yaml", code)

    assert ("min_size" in output) == bool(code)
