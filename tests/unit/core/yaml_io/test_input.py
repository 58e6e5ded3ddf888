"""Files are read as their authors meant them, or refused with the cause. No error quotes a credential."""

from __future__ import annotations

import codecs
import json
import traceback
from datetime import date
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from click.testing import CliRunner, Result

from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters import spec as fleet
from pytest_k8sha.clusters.kube import kubeconfig, manifests
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import durations, yaml_io
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.notifications import receivers
from pytest_k8sha.core.plan_file import PlanModel, Seconds
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.core.yaml_io import models
from pytest_k8sha.disaster_recovery.backup.manifests import backup
from pytest_k8sha.disaster_recovery.continuity import bia
from pytest_k8sha.disaster_recovery.continuity import files as continuity
from pytest_k8sha.drills import files as drills
from pytest_k8sha.reports import exceptions
from pytest_k8sha.reports.exceptions import exceptions_file
from pytest_k8sha.rules.tenancy.discovery import mapping

if TYPE_CHECKING:
    from pathlib import Path

DRILL = "type: tabletop\nscenario: A zone fails.\npeople: {operator: A, approver: B}\n"
STEPS = "steps:\n- {name: Decide, manual: {question: 'Fail over?'}}\n"
SERVICE = "- {name: web, criticality: low, rto: 1h, rpo: 5m}\n"


class Sample(PlanModel):
    name: str = ""
    count: int = 0
    price: float = 0
    flag: bool = False
    wait: Seconds = 0
    names: list[str] = []  # noqa: RUF012 - pydantic copies it
    manifest: dict[str, Any] = {}  # noqa: RUF012


def write(folder: Path, text: str, name: str = "input.yaml") -> Path:
    (folder / name).write_text(text, encoding="utf-8")
    return folder / name


def k8sha(*arguments: object) -> Result:
    return CliRunner().invoke(app, list(map(str, arguments)))


@pytest.mark.parametrize(
    "text",
    [
        "a: &a {x: 1, y: 2}\nb: &b {y: 3, z: 4}\nc: {w: 0, <<: [*a, *b], x: 5}\n",
        "[~, null, '', yes, Off, 0644, 0x1f, 1_000, 1.5e+3, .inf, '1', !!str 2, !!int '3', ! 4, '<<']",
        "a: |\n  one\n  two\nb: >-\n  three\n  four\n'<<': {c: d}\n",
        "{a: b:c, d: http://e}",
    ],
)
def test_values_are_those_of_pyyaml(text: str) -> None:
    """In k8sha's own files, merge keys, tags, scalars and the order of keys are the same as with PyYAML."""
    assert json.dumps(yaml_io.load(text, scalars="k8sha")) == json.dumps(yaml.safe_load(text))


def test_valid_yaml_that_pyyaml_rejects_or_misreads() -> None:
    """An anchor may be defined twice, JSON's escapes for an emoji are one character, and kubectl knows ``0o``."""
    assert yaml_io.load("[0o644, '0o644']") == [420, "0o644"]
    assert yaml_io.load("[&a 1, *a, &a [2], *a]") == [1, 1, [2], [2]]
    assert yaml_io.load(json.dumps({"a": "🚀"})) == {"a": "🚀"}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("name: no\nflag: no", {"name": "no", "flag": False}),
        ("names: [on, 1.30, 007, 1:30]", {"names": ["on", "1.30", "007", "1:30"]}),
        ("count: 010\nprice: 1.50\nwait: 0.50", {"count": 10, "price": 1.5, "wait": 0.5}),
        ("manifest: {paused: yes, mode: 0644}", {"manifest": {"paused": True, "mode": 420}}),
        ("<<: {name: &v 1.30}\nnames: [*v]", {"name": "1.30", "names": ["1.30"]}),
        ("---\n---\nname: a\n---\n", {"name": "a"}),
    ],
)
def test_scalars_are_read_by_the_type_of_their_field(text: str, expected: dict[str, Any]) -> None:
    """A field of any type keeps the values of YAML."""
    assert models.load_text(text, "f", Sample).model_dump(exclude_unset=True) == expected


@pytest.mark.parametrize(
    "text",
    [
        "wait: no",
        "wait: true",
        "wait: 1:30",
        "wait: .nan",
        "wait: .inf",
        "wait: -5",
        "count: yes",
        "price: off",
    ],
)
def test_other_values_are_not_numbers(text: str) -> None:
    """Each is an error in its field."""
    with pytest.raises(FileProblems) as caught:
        models.load_text(text, "f", Sample)
    assert [(problem.line, problem.field) for problem in caught.value.problems] == [
        (1, text.partition(":")[0])
    ]


def test_an_overflowing_duration_is_invalid() -> None:
    """It would be infinite, or overflow a date."""
    assert durations.seconds("9" * 400 + "s") is durations.seconds("99999999999d") is None


def test_each_file_format_keeps_scalars_as_written(tmp_path: Path) -> None:
    """Names, arguments and keys are not changed into booleans or other numbers."""
    text = "services:\n- {name: no, criticality: low, rto: 1h, rpo: 0, impact: 1.10}\n"
    (service,) = bia.load(write(tmp_path, text)).services
    assert (service.name, service.impact) == ("no", "1.10")
    text = DRILL + "steps:\n- {name: Upgrade, command: [echo, 1.30, 0755, on]}\n"
    assert drills.load(write(tmp_path, text), strict=False).spec.steps[0].command == [
        "echo",
        "1.30",
        "0755",
        "on",
    ]
    assert list(
        fleet.from_file(write(tmp_path, "clusters:\n  no: {nodes: 2}\n"), Registry()).clusters
    ) == ["no"]
    with pytest.raises(FileProblems, match=r"clusters\.no\.nodes"):
        fleet.from_file(write(tmp_path, "clusters:\n  no: {nodes: yes}\n"), Registry())
    text = "tenants:\n- {name: on, namespaces: [no], personas: {workload: {serviceAccount: default}}}\n---\n"
    assert [(t.name, t.namespaces) for t in mapping.read_file(write(tmp_path, text)).tenants] == [
        ("on", ["no"])
    ]


def test_a_boolean_is_not_an_objective(tmp_path: Path) -> None:
    """``rpo: no`` must not become the strictest objective."""
    with pytest.raises(FileProblems, match=r":2: services\.0\.rpo: 'no'"):
        bia.load(write(tmp_path, "services:\n" + SERVICE.replace("5m", "no")))


def test_a_folder_skips_no_continuity_file(tmp_path: Path) -> None:
    """An upper-case extension is read, a misspelt key or a broken file is an error, other tools' files are skipped."""
    write(tmp_path, "services:\n" + SERVICE, "BIA.YAML")
    write(tmp_path, "Services:\n- {name: web, port: 80}\n", "other-tool.yaml")
    assert continuity.load([tmp_path]).counts["service"] == 1
    write(tmp_path, "Services:\n" + SERVICE, "misspelt.yaml")
    write(tmp_path, "services:\n  web: {rto: 1h}\n", "mapping.yaml")
    (tmp_path / "broken.yaml").write_text("services: [\n", encoding="utf-16")
    with pytest.raises(FileProblems) as caught:
        continuity.load([tmp_path])
    names = {problem.path.rpartition("/")[2] for problem in caught.value.problems}
    assert names == {"misspelt.yaml", "mapping.yaml", "broken.yaml"}


@pytest.mark.parametrize(
    ("text", "line", "cause"),
    [
        ("a: 1\nb:\u00a02\nc: 3\n", 2, "no-break space"),
        ("a:\n- b:\u00a01\n  c: 2\n", 2, "no-break space"),
        ("a: 1\nb\uff1a2\nc: 3\n", 2, "fullwidth colon"),
        ("```yaml\na: 1\n```\n", 1, "code fence"),
        ("a:\n\tb: 1\n", 2, "tab"),
        ("a: 1\nb: \x1b\n", 2, "U+001B"),
    ],
)
def test_a_syntax_error_names_an_invisible_cause(text: str, line: int, cause: str) -> None:
    """The line is that of the character, not that on which the parser gave up."""
    with pytest.raises(yaml_io.InvalidYaml) as caught:
        yaml_io.load(text)
    assert caught.value.line == line
    assert cause in caught.value.message


@pytest.mark.parametrize("day", ["3/4/2027", "86400"])
def test_an_ambiguous_date_is_refused_with_an_example(day: str, tmp_path: Path) -> None:
    """A number is not read as a Unix time."""
    with pytest.raises(FileProblems, match=r"next_date: .*2024-01-31"):
        drills.load(write(tmp_path, f"{DRILL}{STEPS}next_date: {day}\n"))


def test_a_no_break_space_that_leaves_valid_yaml_is_named() -> None:
    """The key and the value have become one string."""
    with pytest.raises(FileProblems, match=r"manifest: .*no-break space"):
        models.load_text("manifest:\n  a:\u00a0b\n", "f", Sample)


@pytest.mark.parametrize("spelling", ["Tabletop", "table-top"])
def test_a_tabletop_exercise_is_recognised_in_any_spelling(spelling: str, tmp_path: Path) -> None:
    """Otherwise the evidence would call it a test."""
    assert (
        drills.load(write(tmp_path, DRILL.replace("tabletop", spelling) + STEPS)).spec.type
        == "tabletop"
    )


def test_a_corrected_metric_stays_a_number(tmp_path: Path) -> None:
    """Also one with a trailing zero, which is read as written."""
    text = "improvements:\n- {id: A, title: T, status: completed}\nmetrics:\n  completion_rate: 12.50\n"
    path = write(tmp_path, text)
    k8sha("bcp", "check", path, "--fix", "--records", tmp_path)
    assert yaml_io.load(path.read_text())["metrics"] == {"completion_rate": 100}


BROKEN_VALUES = [
    *(
        "*hunter2",
        "!hunter2",
        "!hunter2!x y",
        "!!int hunter2",
        "!!bool hunter2",
        "!!binary hunter2",
        "@hunter2",
    ),
    *(
        '"\\hunter2"',
        "'hunter2",
        "|hunter2",
        "hunter2: x",
        "[hunter2]",
        "{hunter2}",
        "73519024",
        "!<%ffhunter2> x",
    ),
]


@pytest.mark.parametrize("value", BROKEN_VALUES)
def test_an_error_does_not_quote_a_credential(value: str, tmp_path: Path) -> None:
    """Neither the message nor a chained exception has it, for a manifest, a backup and a kubeconfig."""
    secret = write(
        tmp_path,
        f"apiVersion: v1\nkind: Secret\nmetadata: {{name: a}}\nstringData:\n  key: {value}\n",
    )
    config = write(tmp_path, f"users:\n- name: a\n  user:\n    token: {value}\n", "config")
    for read in (
        lambda: manifests.load([secret]),
        lambda: backup.read(secret),
        lambda: kubeconfig.load(str(config)),
    ):
        with pytest.raises(FileProblems) as caught:
            read()
        text = "".join(traceback.format_exception(caught.value)).replace(str(tmp_path), "")
        assert not any(part in text for part in ("hunter2", "73519024", "'h'", "'@'"))


@pytest.mark.parametrize("data", ["\n  key:hunter2", "{key:hunter2}"])
def test_a_missing_space_in_a_secret_is_found_before_the_server_quotes_it(data: str) -> None:
    """The key and the value have become one string."""
    with pytest.raises(FileProblems, match=":4: stringData") as caught:
        manifests.load_text(
            f"apiVersion: v1\nkind: Secret\nmetadata: {{name: a}}\nstringData: {data}\n", "f"
        )
    assert "hunter2" not in str(caught.value)


def test_receivers_are_read_from_utf16(tmp_path: Path) -> None:
    """PowerShell writes this encoding by default."""
    (tmp_path / "urls").write_text("https://hooks.example/abc\r\n", encoding="utf-16")
    assert [receiver.url.path for receiver in receivers.resolve([f"file:{tmp_path / 'urls'}"])] == [
        "/abc"
    ]


@pytest.mark.parametrize(
    ("mark", "encoding"),
    [
        (b"", "utf-8"),
        (codecs.BOM_UTF8, "utf-8"),
        (codecs.BOM_UTF16_LE, "utf-16-le"),
        (codecs.BOM_UTF16_BE, "utf-16-be"),
    ],
)
def test_adding_an_exception_keeps_the_file_format(
    mark: bytes, encoding: str, tmp_path: Path
) -> None:
    """The encoding, the byte order mark, CRLF, the comment and a final document marker stay."""
    path, head = tmp_path / "exceptions.yaml", "# reviewed by Zoë\r\nexceptions:\r\n"
    path.write_bytes(mark + f"{head}---\r\n".encode(encoding))
    rule = exceptions.Rule(
        check="A", cluster="no", subject="s", cause="c", reason="r", owner="o", until=date.max
    )
    exceptions_file.add(path, [rule])
    assert exceptions.read(path) == [rule]
    assert path.read_bytes().startswith(mark + head.encode(encoding))
    text = manifests.text_of(path)
    assert text.endswith("---\r\n")
    assert text.count("\n") == text.count("\r\n")


def test_commands_warn_about_a_damaged_record(tmp_path: Path) -> None:
    """The warning names the file and the line, also for the record of ``--compare``."""
    good, bad = tmp_path / "good.jsonl", tmp_path / "bad.jsonl"
    with Record(good, "run") as record:
        for kind in ("run.start", "note", "run.end"):
            record.append(kind)
    first, second, third = good.read_text().splitlines(keepends=True)
    bad.write_text(f"{first}{second[:30]}\n{third}")
    services = write(tmp_path, "services:\n" + SERVICE)
    assert "damaged" not in k8sha("calendar", services, "--records", good).output
    for arguments in (
        ["report", bad],
        ["report", good, "--compare", bad],
        ["calendar", services, "--records", bad],
    ):
        (warning,) = (line for line in k8sha(*arguments).output.splitlines() if "damaged" in line)
        assert str(bad) in warning
        assert "line 2" in warning


def test_names_cannot_start_a_workflow_command_or_an_escape_sequence(tmp_path: Path) -> None:
    """Line breaks and control characters become spaces in the output, in iCalendar and in Markdown."""
    name = r'"one\n::error::two\r\e[31m\x9b"'
    write(
        tmp_path,
        f"services:\n- {{name: {name}, criticality: high, rto: 1m, rpo: 1m, dependencies: [web]}}\n{SERVICE}",
    )
    write(
        tmp_path,
        f"annual_drills:\n- drills: [{{name: {name}, date: 2026-02-01, objectives: [{name}]}}]\n",
        "b.yaml",
    )
    drill = write(
        tmp_path,
        (DRILL + STEPS).replace("A zone fails.", name).replace("Decide", name),
        "drill.txt",
    )
    out, options = tmp_path / "out", [tmp_path, "--on", "2026-03-01", "--records", tmp_path]
    k8sha("bcp", "render", *options, "--out", out)
    texts = [
        k8sha("bcp", "check", *options).output,
        k8sha("calendar", *options, "--ics", out / "drills.ics").output,
        k8sha("drill", "check", drill).output,
        *((out / file).read_text() for file in ("drills.ics", "plan.md", "plan.html")),
    ]
    for text in texts:
        assert "one ::error::two" in text
        assert not {"\x1b", "\x9b"} & set(text)
        assert not any(line.lstrip().startswith("::") for line in text.splitlines())
