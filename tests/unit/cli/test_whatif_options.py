"""`k8sha whatif` selects its checks, and refuses invalid input before pytest starts."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.runs.selection import select

CLUSTER = "--cluster=prod=local"


@pytest.fixture
def argv(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[str]:
    """The command line of pytest, which is not started."""
    arguments: list[str] = []
    monkeypatch.setattr(
        "pytest_k8sha.core.runtime.processes.interactive",
        lambda argv, **_: arguments.extend(argv) or (0, False),
    )
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    Path("good.yaml").write_text(
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: b}}"
    )
    Path("bad.yaml").write_text("{")
    return arguments


@pytest.mark.parametrize(
    ("options", "checks"),
    [
        (
            "--check-registry=localhost:5000",
            (
                "AVL-RUN-002 AVL-RUN-003 AVL-STA AVL-USE "
                "AVL-WIF-001 AVL-WIF-002 AVL-WIF-003 AVL-WIF-005 AVL-WIF-006 AVL-WIF-007"
            ),
        ),
        ("--lose=zone=a,pool=b --drain=pool=c", "AVL-WIF-004 AVL-WIF-005"),
        ("--lose=cluster", "AVL-WIF-008 RST-COV-001 RST-CLU"),
        ("--change=good.yaml --base=good.yaml", "AVL-CHG"),
        ("--upgrade=1.36 --drain=pool=c", "AVL-UPG AVL-WIF-003 AVL-WIF-004 AVL-WIF-005"),
    ],
)
def test_options_select_checks_that_only_observe(
    argv: list[str], options: str, checks: str
) -> None:
    done = CliRunner().invoke(app, ["whatif", CLUSTER, *options.split()])
    assert done.exit_code == 0, done.output
    assert {text for text in argv if "::" in text} == set(select(checks.split()).paths)
    assert {
        "--k8sha-impact=observe",
        "--k8sha-whatif",
        *options.replace("--", "--k8sha-").split(),
    } <= set(argv)


@pytest.mark.parametrize(
    "options",
    [
        "",
        "--snapshot=bad.yaml",
        f"{CLUSTER} --snapshot=good.yaml",
        f"{CLUSTER} --lose=eu-1a",
        f"{CLUSTER} --drain=",
        f"{CLUSTER} --upgrade=",
        f"{CLUSTER} --upgrade=latest",
        f"{CLUSTER} --change=",
        f"{CLUSTER} --change=bad.yaml",
        f"{CLUSTER} --change=good.yaml --base=bad.yaml",
        f"{CLUSTER} --base=good.yaml",
        f"{CLUSTER} --impact=disrupt",
        f"{CLUSTER} --check-registry=https://ann:hunter2@localhost",
    ],
)
def test_invalid_input_starts_nothing(argv: list[str], options: str) -> None:
    done = CliRunner().invoke(app, ["whatif", *options.split()])
    assert (done.exit_code, argv, Path("k8sha-out").exists()) == (2, [], False), done.output
    assert "hunter2" not in done.output
