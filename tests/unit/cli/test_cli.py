"""The command: help and version at once, bad input in one message, exit codes, schemas, selection."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any

import click
import jsonschema
import pytest
import yaml
from click.testing import CliRunner, Result

from pytest_k8sha.cli.app import COMMANDS, GROUPS, app
from pytest_k8sha.cli.catalog import mutants
from pytest_k8sha.cli.checks.pytest_process import INI, QUIET, exit_code
from pytest_k8sha.cli.checks.run import select
from pytest_k8sha.cli.schema import KINDS, of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.core.settings import bundled

ROOT = Path(__file__).parents[3]
HEAVY = (
    "kubernetes",
    "yaml",
    "pydantic",
    "jinja2",
    "rich",
    "cryptography",
    "psutil",
    "pytest",
    "urllib3",
    "filelock",
)


PROBED = ["chaos", "run", str(ROOT / "fixtures" / "experiments" / "etcd-leader-stops.yaml")]
PROBED += ["--cluster", "x=context:nobody", "--probe", "http://127.0.0.1:1/"]


@pytest.fixture(autouse=True)
def _own_folders(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "no-kubeconfig"))
    monkeypatch.chdir(tmp_path)


def invoke(*words: str) -> Result:
    return CliRunner().invoke(app, [*words])


def test_nothing_heavy_is_imported_to_answer_at_once() -> None:
    """Help, version and a wrong command need no client, YAML, HTTP, nor anything else that takes its time."""
    asked = [["--help"], ["--version"], ["run", "--help"], ["nonsense"]]
    code = (
        "import sys\n"
        "from pytest_k8sha.cli import main\n"
        f"for words in {asked!r}:\n"
        "    sys.argv = ['k8sha', *words]\n"
        "    try:\n        main()\n    except SystemExit:\n        pass\n"
        f"    print('HEAVY', words, sorted(set({HEAVY!r}) & set(sys.modules)))\n"
    )
    done = processes.run([sys.executable, "-c", code], timeout=60, env={"PYTHONPATH": str(ROOT)})
    heavy = [line for line in done.stdout.splitlines() if line.startswith("HEAVY")]
    assert heavy == [f"HEAVY {words} []" for words in asked], done.stdout


def test_a_bundled_run_does_not_tarry(tmp_path: Path) -> None:
    """Its pytest imports no Hypothesis to say goodbye, and leaves what it imported to the end of the process."""
    ini, suite = (
        tmp_path / "pytest.ini",
        bundled("suites", "availability", "workloads/test_budgets.py"),
    )
    ini.write_text(INI.format(cache=tmp_path / "cache", quiet=QUIET))
    argv = ["-c", str(ini), f"--rootdir={suite.parent}", "--collect-only", "-q", str(suite)]
    code = (
        "import gc, sys, pytest\n"
        f"done = pytest.main({argv!r})\n"
        "print('LEFT', int(done), 'hypothesis' in sys.modules, gc.get_freeze_count() > 10_000)\n"
    )
    done = processes.run(
        [sys.executable, "-c", code],
        timeout=60,
        env={"PYTHONPATH": str(ROOT), "HOME": str(tmp_path)},
    )
    assert "LEFT 0 False True" in done.stdout, done.stdout + done.stderr


def test_the_help_fits_one_screen_and_has_each_command_in_one_group() -> None:
    """A command that is in no group would be missing from the help."""
    grouped = [name for rows in GROUPS.values() for names in rows for name in names.split(", ")]
    assert sorted(grouped) == sorted(COMMANDS)
    # click's width on a terminal of 80 columns.
    text = CliRunner().invoke(app, ["--help"], terminal_width=78).output
    assert set(COMMANDS) <= set(text.replace(",", " ").split())
    assert len(text.splitlines()) <= 30
    assert max(map(len, text.splitlines())) <= 80


def test_every_command_has_a_help() -> None:
    """Each command is found by its name, and says what it is for."""
    for name in COMMANDS:
        done = invoke(name, "--help")
        assert done.exit_code == 0, done.output
        command = app.get_command(click.Context(app), name)
        for inner in (
            command.list_commands(click.Context(command))
            if isinstance(command, click.Group)
            else ()
        ):
            done = invoke(name, inner, "--help")
            assert done.exit_code == 0, done.output
        assert "--debug" in done.output, name


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (["stat"], 2, "did you mean 'status'?"),
        (["run", "--impct", "observe"], 2, "--impact"),
        (["run", "--impact", "destroy"], 2, "'observe'"),
        (["run", "--cluster", "east=locla"], 2, "did you mean 'local'?"),
        (
            ["run", "--cluster", "east=local", "--fleet", "x.yaml"],
            2,
            "--cluster and --fleet are mutually exclusive",
        ),
        (["run", "--fleet", "gone.yaml"], 2, "gone.yaml: cannot be read"),
        (["run", "--cluster", "east=local", "tenanci"], 2, "did you mean 'tenancy'?"),
        (["run", "--cluster", "east=local", "--suite", "tenanci"], 2, "did you mean 'tenancy'?"),
        (
            ["run", "--cluster", "east=local", "TEN-ACC-999"],
            2,
            "unknown check: 'TEN-ACC-999'; did you mean 'TEN-ACC-0",
        ),
        (["run", "--cluster", "east=local", "-n", "many"], 2, "-n takes a number or auto"),
        (["run", "--cluster", "east=local", "--out", "/dev/null/out"], 3, "cannot be written"),
        (["down"], 2, "give the names of clusters"),
        (["down", "east"], 2, "no kept cluster has this name: 'east'"),
        (["report"], 2, "Missing argument"),
        (["report", "gone.jsonl"], 2, "no such record"),
        (["verify", "gone.jsonl"], 2, "the record cannot be read"),
        (["schema", "flet"], 2, "'fleet'"),
        (["doctor", "--cluster", "x=context:nobody"], 3, "no-kubeconfig: cannot be read"),
        (["catalog", "gone"], 2, "does not exist"),
        (
            ["fleet", "status", "--context", "x", "--timeout", "inf"],
            2,
            "inf is not a number of seconds up to a day",
        ),
        (
            ["fleet", "status", "--context", "x", "--timeout", "nan"],
            2,
            "nan is not a number of seconds up to a day",
        ),
        (
            [*PROBED, "--rate", "0", "--abort-if", "error_rate > 20%"],
            2,
            "1 to 1,000 requests per second: 0.0",
        ),
        (
            [*PROBED, "--rate", "-5", "--abort-if", "error_rate > 20%"],
            2,
            "1 to 1,000 requests per second: -5.0",
        ),
        ([*PROBED, "--objective", "downtime <= 5"], 2, "has no unit"),
    ],
)
def test_bad_input_is_one_message_and_its_exit_code(words: list[str], code: int, said: str) -> None:
    """Each mistake is reported in one message without a traceback, and nothing was made."""
    done = invoke(*words)
    assert said in done.output, done.output
    assert "Traceback" not in done.output
    assert done.exit_code == code, done.output
    assert not list(Path("state").glob("*/*"))


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("contexts: [{name: 5}]", "contexts: a list of {name: TEXT, context: …} is expected"),
        ("contexts: [east]", "contexts: a list"),
        ("clusters: 5", "clusters: a list"),
        ("users: [{name: me, user: 5}]", "users: a list"),
        (
            "users: [{name: me, user: {tokenFile: 5}}]",
            "users.0.user.tokenFile: a string is expected",
        ),
        ("users: [{name: me, user: {exec: login}}]", "users.0.user.exec: a mapping with a command"),
    ],
)
def test_a_kubeconfig_without_structure_is_reported_as_one(text: str, said: str) -> None:
    """No context is then said not to answer, and none to be unknown."""
    Path("no-kubeconfig").write_text(text)
    for words in (["--all-contexts"], ["--context", "east", "--timeout", "5"]):
        done = invoke("fleet", "status", *words)
        assert said in done.output
        assert "Error:" not in done.output


def test_a_ceiling_that_is_given_holds_for_orders_by_hand() -> None:
    """Whatever the mechanism is: nothing is ordered. Without one an order by hand may do anything."""
    orders = {
        "status": ["cat", "active"],
        "switch": ["cp", "west", "active"],
        "drain": "true",
        "failback": "true",
    }
    members = {"east": {"priority": 1}, "west": {"priority": 2}}
    plan = {
        "service": {"url": "http://shop.example"},
        "members": members,
        "mechanism": {"orders": orders},
    }
    Path("plan.yaml").write_text(json.dumps(plan))
    for name in ("east", "west"):
        Path(name).write_text(name)
    Path("active").write_text("east")
    done = invoke(
        "failover",
        "switch",
        "plan.yaml",
        "west",
        "--cluster",
        "east=context:c,uid=u,ceiling=observe",
    )
    assert (
        done.exit_code,
        "above the ceiling of east; it was not sent: 'observe'" in done.output,
    ) == (3, True)
    assert Path("active").read_text() == "east"
    done = invoke("failover", "switch", "plan.yaml", "west", "--cluster", "east=context:c,uid=u")
    assert (done.exit_code, done.output) == (0, "west is active\n")


@pytest.mark.parametrize("order", [["switch", "west"], ["drain", "east"], ["failback"]])
def test_an_order_that_was_taken_and_not_carried_out_is_an_error(order: list[str]) -> None:
    """The mechanism says ok, and the same member serves: by the exit code the users would be taken for moved."""
    orders = {"status": ["cat", "active"], "switch": "true", "drain": "true", "failback": "true"}
    members = {"east": {"priority": 1}, "west": {"priority": 2}}
    plan = {
        "service": {"url": "http://shop.example"},
        "members": members,
        "mechanism": {"orders": orders},
    }
    Path("plan.yaml").write_text(json.dumps({**plan, "objectives": {"pause": "100ms"}}))
    Path("active").write_text("west" if order == ["failback"] else "east")
    done = invoke("failover", order[0], "plan.yaml", *order[1:])
    assert (
        done.exit_code,
        f"last seen: {Path('active').read_text()} is active" in done.output,
    ) == (3, True), done.output


@pytest.mark.parametrize(
    ("memory", "control", "code", "said"),
    [
        ("{", "127.0.0.1:9", 2, "gate.json does not record a valid active member"),
        ('{"who": "east"}', "127.0.0.1:9", 2, "gate.json does not record a valid active member"),
        ('{"active": "north"}', "127.0.0.1:9", 2, "gate.json is not in the plan: 'north'"),
        ("{}", "192.0.2.1:9", 3, "remedy: mechanism.gate.control: an address of this machine"),
    ],
)
def test_a_gate_begins_only_where_it_can_go_on(
    memory: str, control: str, code: int, said: str
) -> None:
    """What it remembers is no memory, or is about another member; no client could give it orders."""
    member = {"address": "127.0.0.1:9", "health": "http://127.0.0.1:9"}
    members = {"east": {"priority": 1, **member}, "west": {"priority": 2, **member}}
    how = {"gate": {"listen": "127.0.0.1:9", "control": control}}
    plan = {"service": {"url": "http://shop.example"}, "members": members, "mechanism": how}
    Path("plan.yaml").write_text(json.dumps(plan))
    Path("kept").mkdir()
    Path("kept/gate.json").write_text(memory)
    done = invoke("failover", "gate", "plan.yaml", "--state", "kept")
    assert (done.exit_code, said in done.output) == (code, True), done.output
    done = invoke("failover", "gate", "plan.yaml", "--state", "plan.yaml/kept")
    assert (
        done.exit_code,
        "plan.yaml/kept cannot be created (Not a directory)" in done.output,
    ) == (3, True), done.output


def test_a_plan_without_a_gate_gets_no_folder() -> None:
    """Bad input changes nothing."""
    orders = dict.fromkeys(("status", "switch", "drain", "failback"), "true")
    members = {"east": {"priority": 1}, "west": {"priority": 2}}
    plan = {
        "service": {"url": "http://shop.example"},
        "members": members,
        "mechanism": {"orders": orders},
    }
    Path("plan.yaml").write_text(json.dumps(plan))
    assert "not the reference mechanism" in invoke("failover", "gate", "plan.yaml").output
    assert [path.name for path in Path().iterdir()] == ["plan.yaml"]


def test_an_error_is_json_where_json_was_asked_for() -> None:
    """With --json stdout holds one JSON document, the error too; the message is on stderr."""
    done = invoke("run", "--cluster", "east=locla", "--json")
    assert json.loads(done.stdout)["error"] == {
        "kind": "UsageError",
        "message": done.stderr.removeprefix("k8sha: ").strip(),
        "exit_code": 2,
    }


def test_debug_shows_the_traceback() -> None:
    """--debug shows where an error came from; the exit code stays."""
    done = invoke("run", "--cluster", "east=locla", "--debug")
    assert "Traceback" in done.output
    assert done.exit_code == 2


def test_a_mistake_of_the_command_itself_is_reported_as_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """An unforeseen exception is one line and exit code 3, not a page of traceback."""

    def broken(*_: Any) -> None:
        raise ZeroDivisionError("oh")

    monkeypatch.setattr("pytest_k8sha.core.settings.Settings.from_environment", broken)
    done = invoke("status")
    assert done.exit_code == 3
    assert "bug in k8sha: ZeroDivisionError: oh" in done.output
    assert "Traceback" not in done.output


def test_empty_state() -> None:
    """Without any run or cluster every command that looks for them says so, and is content."""
    assert "no cluster is kept" in invoke("status").output
    assert json.loads(invoke("status", "--json").stdout) == {"clusters": []}
    assert invoke("down", "--all").exit_code == 0
    assert "no killed run left anything behind" in invoke("recover").output
    assert json.loads(invoke("recover", "--json").stdout) == {
        "runs": [],
        "dry_run": False,
        "remains": 0,
    }
    assert not Path("state").exists()


def test_an_auditor_verifies_a_record() -> None:
    """0 only for a whole record with the head and the length that were noted; else 1, and what is wrong."""
    path = Path("record.jsonl")
    with Record(path) as record:
        record.append("run.start", {"run": "a"})
        unfinished = invoke("verify", "record.jsonl")
        record.append("run.end")
    assert (unfinished.exit_code, "has no end" in unfinished.output) == (1, True)
    noted = ["verify", "record.jsonl", "--head", record.head, "--length", "2"]
    assert (invoke(*noted).exit_code, invoke(*noted).output) == (
        0,
        f"verified: 2 lines, head {record.head}\n",
    )
    assert "without --head" in invoke("verify", "record.jsonl").output
    for wrong in (["--head", "0" * 64], ["--length", "3"]):
        assert invoke("verify", "record.jsonl", *wrong).exit_code == 1
    path.write_bytes(path.read_bytes().replace(b'"run":"a"', b'"run":"b"'))
    done = invoke(*noted, "--json")
    assert (done.exit_code, json.loads(done.stdout)["whole"]) == (1, False)
    assert "line 1: its hash does not match its content" in json.loads(done.stdout)["problems"][0]


@pytest.mark.parametrize("kind", KINDS)
def test_schemas_are_schemas(kind: str) -> None:
    """Each is valid by the metaschema of its draft."""
    jsonschema.Draft202012Validator.check_schema(of(kind))
    assert json.loads(invoke("schema", kind).stdout) == of(kind)


def test_the_fleet_schema_knows_each_provider_s_keys() -> None:
    """It accepts the bundled fleet, and refuses a misspelt key, a key of another provider, and a wrong value."""
    check = jsonschema.Draft202012Validator(of("fleet"))

    def good(text: str) -> bool:
        return bool(check.is_valid(yaml.safe_load(text)))

    assert good(bundled("fixtures", "fleets", "demo.yaml").read_text())
    assert good(
        "clusters: {prod: {provider: context, argument: prod, kubeconfig: x, ceiling: observe}}"
    )
    assert good("clusters: {east: {members: 3, leader-elect: false}}")
    assert not good("clusters: {east: {membres: 3}}")
    assert not good("clusters: {prod: {provider: context, members: 3}}")
    assert not good("clusters: {east: {members: 9}}")
    assert not good("clusters: {}")


def test_the_catalogue_is_what_the_suites_say() -> None:
    """Every check once, with all that the issue tracker, an auditor or the documentation wants to know of it."""
    rows = json.loads(invoke("catalog", "--json").stdout)
    assert len({row["id"] for row in rows}) == len(rows)
    assert {row["suite"] for row in rows} >= {"tenancy", "availability"}
    for row in rows:
        assert {"title", "severity", "impact", "requires", "controls", "mutants"} <= set(row)
    table = invoke("catalog", "--markdown").stdout.splitlines()
    assert len(table) == len(rows) + 2
    shown = invoke("catalog").stdout
    assert all(row["id"] in shown for row in rows)


def test_mutants_belong_to_checks_that_exist() -> None:
    """A mutant names only checks of the catalogue; otherwise it proves nothing."""
    known = {row["id"] for row in json.loads(invoke("catalog", "--json").stdout)}
    for name, checks in mutants(bundled("fixtures")).items():
        assert set(checks) <= known, name


def test_selection() -> None:
    """Words are suites, checks or paths; a check becomes the one test that it is; no word means every suite."""
    suites = {Path(path).name for path in select([]).paths}
    assert suites >= {"tenancy", "availability"}
    assert [Path(path).name for path in select(["tenancy"]).paths] == ["tenancy"]
    assert [
        Path(path).name for path in select([], suites=["availability", "tenancy", "tenancy"]).paths
    ] == [
        "availability",
        "tenancy",
    ]
    (node,) = select(["TEN-ACC-001"]).paths
    assert Path(node).is_relative_to(bundled("suites", "tenancy"))
    assert select(["TEN-ACC-001"], suites=["tenancy"], checks=["TEN-ACC-001"]).paths == [node]
    with pytest.raises(UsageError, match="unknown check"):
        select(["TEN-ACC-001"], suites=["availability"])
    assert select([], suites=["tenancy"], skip=["TEN-ACC-001"]).skipped == [node]
    with pytest.raises(UsageError, match="unknown check"):
        select([], suites=["availability"], skip=["TEN-ACC-001"])
    Path("test_mine.py").write_text("")
    mine = select(["test_mine.py::test_x", "test_mine.py"])
    assert mine.paths == ["test_mine.py::test_x", "test_mine.py"]
    assert not mine.bundled


class _Model:
    def __init__(
        self,
        *,
        failed: int = 0,
        inconclusive: int = 0,
        not_evaluated: int = 0,
        interrupted: bool = False,
        crashed: bool = False,
        patches: bool = False,
    ) -> None:
        self.totals, self.crashed = self, crashed
        self.total, self.not_evaluated = 2, not_evaluated
        self.failed, self.inconclusive, self.interrupted = failed, inconclusive, interrupted
        self.results = ["one"]
        self.patches = {("run", "problem"): "not rehearsed"} if patches else {}


@pytest.mark.parametrize(
    ("code", "model", "expected"),
    [
        (0, _Model(), 0),
        (0, _Model(inconclusive=1), 1),
        (0, _Model(crashed=True), 1),
        (1, _Model(failed=1), 1),
        (2, _Model(interrupted=True), 130),
        (2, _Model(patches=True), 130),
        (2, _Model(), 2),
        (2, None, 2),
        (3, _Model(), 3),
        (4, None, 2),
        (5, None, 2),
        (5, _Model(not_evaluated=2), 5),
        (0, _Model(not_evaluated=2), 5),
        (0, _Model(not_evaluated=1), 0),
        (-9, _Model(), 137),
    ],
)
def test_exit_codes_follow_pytest_s(code: int, model: Any, expected: int) -> None:
    """0 passed; 1 failed, inconclusive or without an end; 2 usage; 3 internal; 5 none evaluated; 130 interrupted; 128 +
    n a signal."""
    assert exit_code(code, model) == expected


def test_a_ctrl_c_before_the_first_result_is_distinguished_from_a_collection_error() -> None:
    """pytest ends both with 2; the command knows whether it was interrupted."""
    assert exit_code(2, None, interrupted=True) == 130
    assert exit_code(0, None, interrupted=True) == 0


def test_a_cluster_that_a_run_uses_is_not_ended_by_the_way(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Without a terminal that could be asked, `down` names the run and wants --force."""
    from pytest_k8sha.clusters.run import RunFolder
    from pytest_k8sha.core.settings import Settings

    monkeypatch.setenv("K8SHA_STATE", str(tmp_path))
    settings = Settings.from_environment()
    (settings.fleets / "shared").mkdir(parents=True)
    folder = RunFolder.create(settings)
    folder.fleet_file.write_text(
        json.dumps({"clusters": {"shared": {"place": str(settings.fleets / "shared")}}})
    )
    refused = CliRunner().invoke(app, ["down", "shared"])
    assert (refused.exit_code, f"shared is used by {folder.run.id}" in refused.output) == (2, True)
    assert CliRunner().invoke(app, ["down", "shared", "--force"]).exit_code == 0
    assert not (settings.fleets / "shared").exists()


def test_tests_of_the_user_keep_their_configuration(tmp_path: Path) -> None:
    """The bundled suites are run apart from the project around; its own tests as `pytest` would run them."""
    from pytest_k8sha.cli.checks.check_selection import Selection
    from pytest_k8sha.cli.checks.pytest_process import command_line

    assert "-c" in command_line(tmp_path, Selection(["x"]))
    own = command_line(tmp_path, Selection(["test_mine.py"], bundled=False))
    assert not [word for word in own if word.startswith(("-c", "--rootdir", "--confcutdir"))]


def test_a_state_folder_that_cannot_be_is_reported_first(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Before pytest begins, with the variable that names another one."""
    (tmp_path / "file").touch()
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "file"))
    done = CliRunner().invoke(
        app, ["run", "--check", "AVL-API-001", "--out", str(tmp_path / "out")]
    )
    assert (done.exit_code, "set K8SHA_STATE to another folder" in done.output) == (3, True)
    assert not (tmp_path / "out").exists()
