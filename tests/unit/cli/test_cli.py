"""The command `k8sha`: help, errors, exit codes, schemas, and the selection of checks."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import click
import jsonschema
import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.checks.mutants import named_checks
from pytest_k8sha.cli.app import COMMANDS, GROUPS, app
from pytest_k8sha.cli.schema import KINDS, of
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings, bundled
from pytest_k8sha.runs.pytest_process import INI, QUIET, command_line, exit_code
from pytest_k8sha.runs.selection import Selection, select
from tests.beside import unreachable_url

ROOT = Path(__file__).parents[3]


def isolate(monkeypatch, folder):
    monkeypatch.setenv("K8SHA_STATE", str(folder / "state"))
    monkeypatch.setenv("KUBECONFIG", str(folder / "test-kubeconfig"))
    monkeypatch.chdir(folder)


@pytest.fixture(autouse=True)
def isolated_folders(tmp_path, monkeypatch):
    isolate(monkeypatch, tmp_path)


def k8sha(arguments, *unsplit):
    return CliRunner().invoke(app, [*arguments.split(), *unsplit])


def assert_error(result, code, message):
    assert result.exit_code == code, result.output
    assert message in result.output
    assert "Traceback" not in result.output


def run_python(script, *arguments):
    """Runs a script in a new interpreter, and returns the JSON on its last line."""
    env = {"PYTHONPATH": str(ROOT), "HOME": str(Path.cwd())}
    result = processes.run([sys.executable, "-c", script, *arguments], timeout=60, env=env)
    assert result.stdout.endswith("}\n"), result.stdout + result.stderr
    return json.loads(result.stdout.splitlines()[-1])


SLOW_IMPORTS = {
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
}
RUN_COMMANDS = """
import contextlib, json, sys
from pytest_k8sha.cli import main
for command in sys.argv[1:]:
    sys.argv = ["k8sha", *command.split()]
    with contextlib.suppress(SystemExit):
        main()
print(json.dumps({"modules": list(sys.modules)}))
"""
RUN_PYTEST = """
import gc, json, sys, pytest
code = pytest.main(sys.argv[1:])
print(json.dumps({"code": code, "modules": list(sys.modules), "frozen": gc.get_freeze_count()}))
"""


class TestSpeed:
    def test_help_version_and_an_unknown_command_import_no_slow_library(self):
        process = run_python(RUN_COMMANDS, "--help", "--version", "run --help", "nonsense")

        assert SLOW_IMPORTS & set(process["modules"]) == set()

    def test_the_help_of_whatif_does_not_import_the_catalogue(self):
        process = run_python(RUN_COMMANDS, "whatif --help")

        assert "pytest_k8sha.cli.checks.whatif" in process["modules"]
        assert "pytest_k8sha.core.catalogue.check_index" not in process["modules"]

    def test_a_bundled_run_skips_hypothesis_and_the_final_garbage_collection(self, tmp_path):
        ini = tmp_path / "pytest.ini"
        ini.write_text(INI.format(cache=tmp_path / "cache", quiet=QUIET))
        suite = bundled("suites", "availability", "workloads/test_budgets.py")
        options = ["-c", str(ini), f"--rootdir={suite.parent}", "--collect-only", "-q"]

        process = run_python(RUN_PYTEST, *options, str(suite))

        assert process["code"] == 0
        assert "hypothesis" not in process["modules"]
        assert process["frozen"] > 10_000


def with_subcommands(name):
    command = app.get_command(click.Context(app), name)
    if not isinstance(command, click.Group):
        return [name]
    return [name, *(f"{name} {child}" for child in command.list_commands(click.Context(command)))]


class TestHelp:
    @pytest.fixture
    def overview(self):
        # click uses this width on a terminal of 80 columns.
        return CliRunner().invoke(app, ["--help"], terminal_width=78).output

    def test_each_command_is_in_exactly_one_group(self):
        grouped = []
        for rows in GROUPS.values():
            for row in rows:
                grouped += row.split(", ")

        assert sorted(grouped) == sorted(COMMANDS)

    def test_lists_every_command(self, overview):
        assert set(COMMANDS) <= set(overview.replace(",", " ").split())

    def test_fits_one_screen(self, overview):
        lines = overview.splitlines()

        assert len(lines) <= 30
        assert max(map(len, lines)) <= 80

    @pytest.mark.parametrize("name", COMMANDS)
    def test_each_command_and_subcommand_has_help(self, name):
        results = [k8sha(f"{command} --help") for command in with_subcommands(name)]

        assert [result.output for result in results if result.exit_code != 0] == []
        assert "--debug" in results[-1].output


INVALID_ARGUMENTS = [
    ("stat", 2, "did you mean 'status'?"),
    ("run --impct observe", 2, "--impact"),
    ("run --impact destroy", 2, "'observe'"),
    ("run --cluster east=locla", 2, "did you mean 'local'?"),
    ("run --cluster east=local --fleet x.yaml", 2, "--cluster and --fleet are mutually exclusive"),
    ("run --fleet missing.yaml", 2, "missing.yaml: cannot be read"),
    ("run --cluster east=local tenanci", 2, "did you mean 'tenancy'?"),
    ("run --cluster east=local --suite tenanci", 2, "did you mean 'tenancy'?"),
    (
        "run --cluster east=local TEN-ACC-999",
        2,
        "unknown check: 'TEN-ACC-999'; did you mean 'TEN-ACC-0",
    ),
    ("run --cluster east=local -n many", 2, "-n takes a number or auto"),
    ("run --cluster east=local --out /dev/null/out", 3, "cannot be written"),
    ("down", 2, "give the names of clusters"),
    ("down east", 2, "no kept cluster has this name: 'east'"),
    ("report", 2, "Missing argument"),
    ("report missing.jsonl", 2, "no such record"),
    ("verify missing.jsonl", 2, "the record cannot be read"),
    ("schema flet", 2, "'fleet'"),
    ("doctor --cluster x=context:missing", 3, "test-kubeconfig: cannot be read"),
    ("catalog missing", 2, "does not exist"),
    ("fleet status --context x --timeout inf", 2, "inf is not a number of seconds up to a day"),
    ("fleet status --context x --timeout nan", 2, "nan is not a number of seconds up to a day"),
]
INVALID_PROBE_OPTIONS = [
    (["--rate", "0", "--abort-if", "error_rate > 20%"], "1 to 1,000 requests per second: 0.0"),
    (["--rate", "-5", "--abort-if", "error_rate > 20%"], "1 to 1,000 requests per second: -5.0"),
    (["--objective", "downtime <= 5"], "has no unit"),
]
MALFORMED_KUBECONFIGS = [
    ("contexts: [{name: 5}]", "contexts: a list of {name: TEXT, context: …} is expected"),
    ("contexts: [east]", "contexts: a list"),
    ("clusters: 5", "clusters: a list"),
    ("users: [{name: me, user: 5}]", "users: a list"),
    ("users: [{name: me, user: {tokenFile: 5}}]", "users.0.user.tokenFile: a string is expected"),
    ("users: [{name: me, user: {exec: login}}]", "users.0.user.exec: a mapping with a command"),
]


class TestErrors:
    @pytest.mark.parametrize(("arguments", "code", "message"), INVALID_ARGUMENTS)
    def test_invalid_arguments_are_reported_and_create_nothing(self, arguments, code, message):
        result = k8sha(arguments)

        assert_error(result, code, message)
        assert list(Path("state").glob("*/*")) == []

    @pytest.mark.parametrize(("options", "message"), INVALID_PROBE_OPTIONS)
    def test_invalid_probe_options_are_reported_and_create_nothing(self, options, message):
        experiment = str(ROOT / "fixtures" / "experiments" / "etcd-leader-stops.yaml")

        with unreachable_url() as url:
            result = k8sha(
                f"chaos run --cluster x=context:missing --probe {url}", experiment, *options
            )

        assert_error(result, 2, message)
        assert list(Path("state").glob("*/*")) == []

    @pytest.mark.parametrize("options", ["--all-contexts", "--context east --timeout 5"])
    @pytest.mark.parametrize(("content", "message"), MALFORMED_KUBECONFIGS)
    def test_a_malformed_kubeconfig_is_reported_with_its_field(self, content, message, options):
        Path("test-kubeconfig").write_text(content)

        result = k8sha(f"fleet status {options}")

        assert message in result.output
        assert "Error:" not in result.output

    def test_json_output_contains_the_error(self):
        result = k8sha("run --cluster east=locla --json")

        message = result.stderr.removeprefix("k8sha: ").strip()
        error = json.loads(result.stdout)["error"]
        assert error == {"kind": "UsageError", "message": message, "exit_code": 2}

    def test_debug_adds_the_traceback_and_keeps_the_exit_code(self):
        result = k8sha("run --cluster east=locla --debug")

        assert "Traceback" in result.output
        assert result.exit_code == 2

    def test_an_unexpected_exception_is_reported_as_a_bug(self, monkeypatch):
        monkeypatch.setattr(Settings, "from_environment", Mock(side_effect=ZeroDivisionError("oh")))

        assert_error(k8sha("status"), 3, "bug in k8sha: ZeroDivisionError: oh")

    def test_an_unusable_state_folder_is_reported_before_the_run_starts(self):
        Path("state").touch()

        result = k8sha("run --check AVL-API-001 --out out")

        assert_error(result, 3, "set K8SHA_STATE to another folder")
        assert not Path("out").exists()


class TestWithoutRunsOrClusters:
    @pytest.mark.parametrize(
        ("command", "message"),
        [("status", "no cluster is kept"), ("recover", "no killed run left anything behind")],
    )
    def test_the_output_reports_that_nothing_exists(self, command, message):
        assert message in k8sha(command).output

    @pytest.mark.parametrize(
        ("command", "document"),
        [("status", {"clusters": []}), ("recover", {"runs": [], "dry_run": False, "remains": 0})],
    )
    def test_json_output_has_empty_lists(self, command, document):
        assert json.loads(k8sha(f"{command} --json").stdout) == document

    @pytest.mark.parametrize(
        "command", ["status", "status --json", "recover", "recover --json", "down --all"]
    )
    def test_the_command_succeeds_and_creates_no_state_folder(self, command):
        result = k8sha(command)

        assert result.exit_code == 0
        assert not Path("state").exists()


class TestDeletingAClusterInUse:
    @pytest.fixture
    def cluster_folder(self):
        folder = Settings.from_environment().fleets / "shared"
        Journal(folder / "journal.jsonl", run="up-shared", label="k8sha-up").close(clean=False)
        return folder

    @pytest.fixture(autouse=True)
    def active_run(self, cluster_folder):
        folder = RunFolder.create(Settings.from_environment())
        fleet = {"clusters": {"shared": {"place": str(cluster_folder)}}}
        folder.fleet_file.write_text(json.dumps(fleet))
        yield folder.run
        folder.close(clean=True)

    def test_is_refused_without_a_terminal(self, cluster_folder, active_run):
        result = k8sha("down shared")

        assert_error(result, 2, f"shared is used by {active_run.id}")
        assert cluster_folder.exists()

    def test_can_be_forced(self, cluster_folder):
        result = k8sha("down shared --force")

        assert result.exit_code == 0
        assert not cluster_folder.exists()


class TestVerify:
    @pytest.fixture(autouse=True)
    def head(self, tmp_path):
        """Writes record.jsonl, and returns the hash of its last line."""
        with Record(tmp_path / "record.jsonl") as record:
            record.append("run.start", {"run": "a"})
            record.append("run.end")
        return record.head

    def test_accepts_the_expected_head_and_length(self, head):
        result = k8sha(f"verify record.jsonl --head {head} --length 2")

        assert result.exit_code == 0
        assert result.output == f"verified: 2 lines, head {head}\n"

    def test_warns_if_no_head_is_given(self):
        assert "without --head" in k8sha("verify record.jsonl").output

    @pytest.mark.parametrize("option", ["--head " + "0" * 64, "--length 3"], ids=["head", "length"])
    def test_rejects_another_head_or_length(self, option):
        assert k8sha(f"verify record.jsonl {option}").exit_code == 1

    def test_rejects_an_unfinished_record(self):
        with Record(Path("unfinished.jsonl")) as record:
            record.append("run.start", {"run": "a"})

            result = k8sha("verify unfinished.jsonl")

        assert_error(result, 1, "has no end")

    def test_names_a_tampered_line(self, head):
        path = Path("record.jsonl")
        path.write_bytes(path.read_bytes().replace(b'"run":"a"', b'"run":"b"'))

        result = k8sha(f"verify record.jsonl --head {head} --length 2 --json")

        report = json.loads(result.stdout)
        assert result.exit_code == 1
        assert report["whole"] is False
        assert "line 1: its hash does not match its content" in report["problems"][0]


@pytest.fixture(scope="module")
def fleet_schema():
    return jsonschema.Draft202012Validator(of("fleet"))


class TestSchema:
    @pytest.mark.parametrize("kind", KINDS)
    def test_prints_a_valid_json_schema(self, kind):
        schema = json.loads(k8sha(f"schema {kind}").stdout)

        assert schema == of(kind)
        jsonschema.Draft202012Validator.check_schema(schema)

    @pytest.mark.parametrize(
        "text",
        [
            bundled("fixtures", "fleets", "demo.yaml").read_text(),
            "clusters: {prod: {provider: context, argument: prod, kubeconfig: x, ceiling: observe}}",
            "clusters: {east: {members: 3, leader-elect: false}}",
        ],
        ids=["demo", "context", "local"],
    )
    def test_accepts_a_valid_fleet(self, fleet_schema, text):
        assert fleet_schema.is_valid(yaml.safe_load(text))

    @pytest.mark.parametrize(
        "text",
        [
            "clusters: {east: {membres: 3}}",
            "clusters: {prod: {provider: context, members: 3}}",
            "clusters: {east: {members: 9}}",
            "clusters: {}",
        ],
        ids=["misspelt key", "key of another provider", "out of range", "no cluster"],
    )
    def test_rejects_an_invalid_fleet(self, fleet_schema, text):
        assert not fleet_schema.is_valid(yaml.safe_load(text))


@pytest.fixture(scope="module")
def catalog(tmp_path_factory):
    with pytest.MonkeyPatch.context() as monkeypatch:
        isolate(monkeypatch, tmp_path_factory.mktemp("catalog"))
        return json.loads(k8sha("catalog --json").stdout)


class TestCatalog:
    def test_lists_each_check_of_the_suites_once(self, catalog):
        assert len({check["id"] for check in catalog}) == len(catalog)
        assert {check["suite"] for check in catalog} >= {"tenancy", "availability"}

    def test_describes_each_check(self, catalog):
        required = {"title", "severity", "impact", "requires", "controls", "mutants"}

        assert [check["id"] for check in catalog if required - check.keys()] == []

    def test_markdown_has_a_row_for_each_check(self, catalog):
        _header, _separator, *rows = k8sha("catalog --markdown").stdout.splitlines()

        assert len(rows) == len(catalog)

    def test_plain_output_has_every_check(self, catalog):
        output = k8sha("catalog").stdout

        assert [check["id"] for check in catalog if check["id"] not in output] == []

    def test_mutants_name_only_existing_checks(self, catalog):
        known = {check["id"] for check in catalog}

        checks_by_mutant = named_checks(bundled("fixtures"))

        assert [name for name, checks in checks_by_mutant.items() if set(checks) - known] == []


def selected_suites(selection):
    return [Path(path).name for path in selection.paths]


TENANCY_CHECK = "TEN-ACC-001"


class TestSelection:
    def test_defaults_to_all_suites(self):
        assert set(selected_suites(select([]))) >= {"tenancy", "availability"}

    def test_the_name_of_a_suite_selects_its_folder(self):
        assert selected_suites(select(["tenancy"])) == ["tenancy"]

    def test_a_repeated_suite_is_selected_once(self):
        selection = select([], suites=["availability", "tenancy", "tenancy"])

        assert selected_suites(selection) == ["availability", "tenancy"]

    def test_a_check_id_selects_one_test(self):
        (node_id,) = select([TENANCY_CHECK]).paths

        assert Path(node_id).is_relative_to(bundled("suites", "tenancy"))

    def test_a_repeated_check_is_selected_once(self):
        selection = select([TENANCY_CHECK], suites=["tenancy"], checks=[TENANCY_CHECK])

        assert selection.paths == select([TENANCY_CHECK]).paths

    def test_a_check_can_be_skipped(self):
        selection = select([], suites=["tenancy"], skip=[TENANCY_CHECK])

        assert selection.skipped == select([TENANCY_CHECK]).paths

    def test_a_check_of_another_suite_cannot_be_selected(self):
        with pytest.raises(UsageError, match="unknown check"):
            select([TENANCY_CHECK], suites=["availability"])

    def test_a_check_of_another_suite_cannot_be_skipped(self):
        with pytest.raises(UsageError, match="unknown check"):
            select([], suites=["availability"], skip=[TENANCY_CHECK])

    def test_paths_of_the_user_are_passed_on(self):
        Path("test_mine.py").touch()

        selection = select(["test_mine.py::test_x", "test_mine.py"])

        assert selection.paths == ["test_mine.py::test_x", "test_mine.py"]
        assert not selection.bundled

    def test_bundled_suites_get_their_own_pytest_configuration(self, tmp_path):
        assert "-c" in command_line(tmp_path, Selection(["x"]))

    def test_tests_of_the_user_keep_their_pytest_configuration(self, tmp_path):
        arguments = command_line(tmp_path, Selection(["test_mine.py"], bundled=False))

        assert not any(item.startswith(("-c", "--rootdir", "--confcutdir")) for item in arguments)


def report_with(*, interrupted=False, crashed=False, patches=(), **counts):
    """Returns the report of a run of two checks."""
    totals = SimpleNamespace(
        **{"total": 2, "failed": 0, "inconclusive": 0, "not_evaluated": 0, **counts}
    )
    return SimpleNamespace(
        totals=totals,
        results=["a result"],
        interrupted=interrupted,
        crashed=crashed,
        patches=dict(patches),
    )


PENDING_PATCHES = {("run", "problem"): "not rehearsed"}


class TestExitCode:
    @pytest.mark.parametrize(
        ("pytest_code", "report", "expected"),
        [
            pytest.param(0, report_with(), 0, id="passed"),
            pytest.param(0, report_with(inconclusive=1), 1, id="inconclusive"),
            pytest.param(0, report_with(crashed=True), 1, id="unfinished record"),
            pytest.param(1, report_with(failed=1), 1, id="failed"),
            pytest.param(2, report_with(interrupted=True), 130, id="interrupted"),
            pytest.param(2, report_with(patches=PENDING_PATCHES), 130, id="rehearsal interrupted"),
            pytest.param(2, report_with(), 2, id="collection error"),
            pytest.param(2, None, 2, id="collection error without a record"),
            pytest.param(3, report_with(), 3, id="internal error"),
            pytest.param(4, None, 2, id="usage error"),
            pytest.param(5, None, 2, id="nothing collected"),
            pytest.param(5, report_with(not_evaluated=2), 5, id="nothing evaluated"),
            pytest.param(0, report_with(not_evaluated=2), 5, id="all skipped"),
            pytest.param(0, report_with(not_evaluated=1), 0, id="some skipped"),
            pytest.param(-9, report_with(), 137, id="SIGKILL"),
        ],
    )
    def test_follows_from_pytest_and_the_report(self, pytest_code, report, expected):
        assert exit_code(pytest_code, report) == expected

    def test_ctrl_c_before_the_first_result_is_not_a_collection_error(self):
        assert exit_code(2, None, interrupted=True) == 130

    def test_ctrl_c_after_pytest_succeeded_changes_nothing(self):
        assert exit_code(0, None, interrupted=True) == 0
