"""The command lines of the manual parse, and those that need no cluster run."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterable
from contextlib import chdir
from itertools import takewhile
from pathlib import Path

import click
import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.checks.run import pytest_arguments
from pytest_k8sha.cli.checks.run import run as run_command
from pytest_k8sha.cli.options import split
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.runs.inputs import read_fleet
from pytest_k8sha.runs.selection import select
from tests.unit import drill_sample, problem_sample
from tests.unit.lint.web_manifests import SERVICE, WEB
from tests.unit.manual.examples import BLOCKS, FENCE, PAGES, ROOT, Block, blocks, commands

SCRIPTS = [block for block in BLOCKS if block.script]
OFFLINE = re.compile(
    r"k8sha (accept|bcp|calendar|chaos lint|drill (check|new)|evidence|explain|findings|fix|history|init|install|lint"
    r"|rbac|report|schema|verify)\b"
)
"""Commands that contact no cluster."""
UNAVAILABLE = re.compile(
    r"history s3://|--pdf|lint -$|--head HEX|accept [0-9a-f]{8}|^k8sha verify evidence |memcached"
    r"|--write-kubeconfig|verify .* --earlier "
)
"""They need a cluster, a bucket, a browser, another program's output, a particular record, or a package."""
SAMPLE = {"prod": "east", "analytics": "data-0", "2027-12-31": "2999-01-01", "DATE": "2999-01-01"}
"""What the sample record has in place of a reader's cluster and namespace, and a date that stays in the future."""
ONE_REPLICA = WEB.replace("web", "small") + "---\n" + SERVICE % ("small", "small")
ANSWERS = "lost-pod\nshop\n2m\nAda\nLi\n"
"""For the questions of `k8sha drill new`."""


def is_run(words: list[str]) -> bool:
    line = " ".join(words)
    return bool(OFFLINE.match(line)) and not UNAVAILABLE.search(line)


def parse_clusters(values: Iterable[str]) -> None:
    """Skips those whose parser opens a file of the reader."""
    for value in values:
        if not re.search(",(config|snapshot)=", value):
            read_fleet((value,), None, Registry())


def parse_pytest(arguments: list[str], pytestconfig: pytest.Config) -> None:
    option = pytestconfig._parser.parse(arguments)
    traffic_thresholds.read(option.k8sha_objective or ())
    parse_clusters(option.k8sha_cluster)


def parse_k8sha(arguments: list[str], pytestconfig: pytest.Config) -> None:
    """Parses the options, the clusters, the names of suites and checks, and the arguments for pytest."""
    command, context = app, click.Context(app)
    if arguments[0] == "--help":
        return
    while isinstance(command, click.Group):
        _, command, arguments = command.resolve_command(context, arguments)
    with CliRunner().isolation(ANSWERS):
        context = command.make_context(
            command.name, ["1" if word == "N" else word for word in arguments]
        )
    with context:
        values = context.params
        parse_clusters(value for value in values.get("cluster") or () if "=" in value)
        if command is run_command:
            names = [name for name in values["what"] if not name.endswith(".py")]
            select(
                names,
                suites=split(values["suite"]),
                checks=split(values["check"]),
                skip=split(values["skip"]),
            )
            parse_pytest(pytest_arguments(), pytestconfig)


def parse(script: str, pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch) -> None:
    # The reader's files.
    monkeypatch.setattr(click.Path, "convert", lambda _self, value, *_: Path(value))
    for program, *words in commands(script):
        arguments = list(takewhile(lambda word: word != ">", words))
        if program == "k8sha":
            parse_k8sha(arguments, pytestconfig)
        elif program == "pytest":
            parse_pytest(arguments, pytestconfig)
        elif program.startswith("ci/"):
            assert (ROOT / program).is_file()


def test_every_block_has_a_language_that_is_tested() -> None:
    """`text` is for output and diagrams. An indented block would escape the tests."""
    assert {block.language for block in BLOCKS} <= {
        "sh",
        "console",
        "python",
        "yaml",
        "toml",
        "text",
    }
    assert [page.name for page in PAGES if "```" in FENCE.sub("", page.read_text())] == []


@pytest.mark.parametrize("block", SCRIPTS, ids=str)
def test_commands_parse(
    block: Block, pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    """By the shell, and then by the parser of `k8sha` or pytest."""
    processes.run(["bash", "-n", "-c", block.script], timeout=30)
    parse(block.script, pytestconfig, monkeypatch)


def test_commands_of_workflows_parse(
    pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    steps = [
        step for block in blocks("yaml") for step in re.findall(r"- run: (k8sha .*)", block.text)
    ]
    assert steps
    parse("\n".join(steps), pytestconfig, monkeypatch)


@pytest.mark.parametrize(
    "line",
    [
        "k8sha rum",
        "k8sha run --clusters east=local",
        "k8sha run --cluster east=local,memebers=3",
        "k8sha run AVL-PDB-999",
        "helm template . | k8sha lint --format xml -",
        "k8sha run -- --k8sha-restores plan.yaml",
        "pytest --k8sha-objective 'drains within 1m'",
    ],
)
def test_a_wrong_command_is_noticed(
    line: str, pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(Exception) as raised:
        parse(line, pytestconfig, monkeypatch)
    assert raised.typename in {"UsageError", "NoSuchOption", "BadParameter"}


def test_commands_in_sentences_exist(pytestconfig: pytest.Config) -> None:
    """Each `k8sha COMMAND --option` and each `--k8sha-option` in a sentence or a table."""
    unknown = []
    for page in PAGES:
        prose = FENCE.sub("", page.read_text())
        options = re.findall(r"--(k8sha(?:-[a-z]+)+)", prose)
        unknown += [
            (page.name, name)
            for name in options
            if not hasattr(pytestconfig.option, name.replace("-", "_"))
        ]
        for span in re.findall(r"`k8sha\s+([a-z][^`]*)`", prose):
            command, words = app, span.partition(" -- ")[0].split()
            while isinstance(command, click.Group) and words:
                command = command.get_command(click.Context(app), words.pop(0).partition("|")[0])
            known = {
                "--help",
                *(
                    name
                    for p in getattr(command, "params", ())
                    for name in [*p.opts, *p.secondary_opts]
                ),
            }
            if command is None or {word for word in words if word.startswith("--")} - known:
                unknown.append((page.name, span))
    assert unknown == []


def test_check_ids_exist() -> None:
    """Those of the bundled suites; the examples of users' checks begin with APP, and others have MEM or end in 900."""
    known = Catalogue.of([ROOT / "suites"]).checks
    pattern = r"\b(?:AVL|FLT|RST|TEN)-(?!MEM)[A-Z]{3}-(?!900)\d{3}\b"
    named = {
        (page.name, check) for page in PAGES for check in re.findall(pattern, page.read_text())
    }
    assert sorted(entry for entry in named if entry[1] not in known) == []


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A reader's folder, with the manifests, records and plans that the commands name."""
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    folder = tmp_path / "project"
    shutil.copytree(ROOT / "fixtures" / "continuity", folder)
    for name in ("deploy", "manifests", "calico"):
        shutil.copytree(ROOT / "examples" / "shop" / "k8s", folder / name)
    for name in ("k8sha-out", "k8sha-records", "nightly", "FOLDER"):
        problem_sample.write(folder / name / "record.jsonl")
    drill_sample.write_drill(folder / "FAILED", rto=(70, 71))
    drill_sample.write_drill(folder / "PASSED")
    files = {
        "chaos/partition.yaml": (ROOT / "fixtures" / "chaos" / "partition.yaml").read_text(),
        "deploy/one-replica.yaml": ONE_REPLICA,
        "cilium-values.yaml": "kubeProxyReplacement: true\n",
        "fleet.yaml": yaml.safe_dump(
            {"clusters": {f"eu-{n}": {"provider": "context"} for n in range(4)}}
        ),
        "tests/test_secrets.py": next(
            block.text for block in blocks("python") if '"APP-ACC-001"' in block.text
        ),
    }
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.com"]
    for arguments in (
        "init -q",
        "commit -q --allow-empty -m first",
        "update-ref refs/remotes/origin/main HEAD",
    ):
        processes.run([*git, *arguments.split()], cwd=folder, timeout=30)
    return folder


def run(words: list[str]) -> None:
    """Exit code 1 is a result, such as findings in the sample files. The calendar's 5 is a year without drills."""
    arguments = [SAMPLE.get(word, word) for word in takewhile(lambda word: word != ">", words[1:])]
    expected = {"verify": {0}, "calendar": {0, 1, 5}}.get(arguments[0], {0, 1})
    if arguments[:2] == ["evidence", "pack"]:
        arguments.append("--no-pdf")
    result = CliRunner().invoke(app, arguments, input=ANSWERS, catch_exceptions=False)
    assert result.exit_code in expected, f"{' '.join(words)}\n{result.output}"
    if ">" in words:
        Path(words[-1]).write_text(result.stdout)


@pytest.mark.parametrize(
    "page", sorted({block.page for block in SCRIPTS if any(map(is_run, commands(block.script)))})
)
def test_commands_without_a_cluster_run(page: str, project: Path) -> None:
    """In the order of the page, so that a command can read what an earlier one wrote."""
    with chdir(project):
        for words in commands("\n".join(block.script for block in SCRIPTS if block.page == page)):
            if is_run(words):
                run(words)
            elif words[:2] in (["openssl", "genpkey"], ["openssl", "pkey"]):
                processes.run(words, timeout=30)
