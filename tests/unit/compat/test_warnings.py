"""An earlier name warns at the user's line, names its replacement, and keeps working. Current names never warn."""

import re
import sys
from pathlib import Path

import pytest

from ci.generators import api
from pytest_k8sha import Judge, Verdict
from pytest_k8sha._compat import PACKAGE, current_name
from pytest_k8sha._compat.attributes import IMPORTED_NAMES
from pytest_k8sha._compat.members import MEMBERS
from pytest_k8sha._compat.names import NAMES
from pytest_k8sha._compat.parameters import PARAMETERS
from pytest_k8sha.core import processes
from tests.child import LIGHT

ROOT = Path(__file__).parents[3]

USES = [
    ("from pytest_k8sha.errors import ApiError", "pytest_k8sha.core.errors"),
    ("from pytest_k8sha.kube import quantity", "pytest_k8sha.core.kubernetes.quantity"),
    ("import pytest_k8sha.safety.guard", "pytest_k8sha.core.safety.guard"),
    ("pytest_k8sha.settings.Settings", "pytest_k8sha.core.settings"),
    ("from pytest_k8sha.core.model import Finding", "pytest_k8sha.core.finding.Finding"),
    ("pytest_k8sha.Judge().ok('web')", "Judge.passed"),
    ("assert pytest_k8sha.Finding.passed('web').ok", "Finding.is_passed"),
    ("files.socket_address(place=Path('/tmp/a'))", "socket_address(path=...)"),
    ("html.Row(None, 'a', [], 'failed', '0')", "Row.__init__(group, anchor, cells)"),
    ("type('Mine', (pytest_k8sha.Judge,), {'bad': lambda *_: None})", "Judge.failed"),
]
"""A statement for each kind of earlier name, and the replacement that its warning must name."""

IMPORTS = (
    "import pytest_k8sha; from pathlib import Path; "
    "from pytest_k8sha.core import files; from pytest_k8sha.reports import html"
)


def _python(folder, lines, *options):
    (folder / "program.py").write_text("\n".join(lines))
    return processes.run([sys.executable, *options, "program.py"], cwd=folder, timeout=120)


@pytest.mark.parametrize("action", ["default", "error"])
def test_each_kind_of_earlier_name_warns_once_at_its_line(tmp_path, action):
    """The program runs to its end, also if it turns warnings into errors."""
    done = _python(tmp_path, [IMPORTS, *(use for use, _ in USES)], f"-W{action}")

    shown = re.findall(r"^(\S+):(\d+): DeprecationWarning: (.*)", done.stderr, re.MULTILINE)
    assert [(Path(file).name, int(line)) for file, line, _ in shown] == [
        ("program.py", line) for line in range(2, len(USES) + 2)
    ]
    for (_, replacement), (_, _, message) in zip(USES, shown, strict=True):
        assert replacement in message


def test_the_warnings_can_be_ignored(tmp_path):
    done = _python(tmp_path, [USES[0][0]], "-Wignore::DeprecationWarning:__main__")
    assert done.stderr == ""


@pytest.mark.parametrize("options", [(), ("-p", "xdist", "-n", "1")], ids=["plain", "xdist"])
def test_a_run_with_warnings_as_errors_passes_and_lists_them(pytester, options):
    """The entry point has imported the package before a conftest.py or another plugin asks for an earlier name."""
    pytester.makeini("[pytest]\nfilterwarnings = error")
    pytester.makeconftest("from pytest_k8sha.errors import ApiError")
    pytester.makepyfile(
        later_plugin="from pytest_k8sha.model import Verdict",
        test_old="from pytest_k8sha import Judge\ndef test_old():\n    Judge().ok('web')",
    )

    result = pytester.runpytest_subprocess(*LIGHT, *options, "-Werror", "-p", "later_plugin")

    assert (result.ret, result.parseoutcomes()["passed"]) == (0, 1)
    result.stdout.fnmatch_lines(["*conftest.py:1: DeprecationWarning: *pytest_k8sha.core.errors*"])
    result.stdout.fnmatch_lines(["*test_old.py:3: DeprecationWarning: *Judge.passed*"])


def test_the_package_installs_no_hook_for_other_imports(tmp_path):
    """Earlier names also survive a tool that clears the cache of finders."""
    lines = [
        "import sys",
        "hooks = sys.meta_path + sys.path_hooks",
        "import pytest_k8sha",
        "sys.path_importer_cache.clear()",
        "from pytest_k8sha.errors import ApiError",
        "assert hooks == sys.meta_path + sys.path_hooks",
    ]
    _python(tmp_path, lines)


@pytest.mark.filterwarnings("ignore:Judge.* is deprecated")
def test_a_subclass_of_judge_gets_the_calls_of_the_methods_that_it_overrides():
    """Also those of the package, which uses the current names, and also if the override is in a mixin."""

    class Prefix:
        def unsure(self, subject, seen, **details):
            super().unsure(f"mine/{subject}", seen, **details)

    class Lenient(Prefix, Judge):
        def bad(self, subject, *, seen, **details):
            self.skip(subject, seen, **details)

        def that(self, condition, subject, *, seen, **details):
            return super().that(not condition, subject, seen=seen, **details)

    judge = Lenient()
    judge.ok("a")
    judge.bad("b", seen="one replica")
    judge.failed("c", "one replica")
    judge.inconclusive("d", "no answer")
    judge.that(False, "e", "one replica")

    assert [(finding.subject, finding.verdict) for finding in judge.findings] == [
        ("a", Verdict.PASSED),
        ("b", Verdict.NOT_EVALUATED),
        ("c", Verdict.NOT_EVALUATED),
        ("mine/d", Verdict.INCONCLUSIVE),
        ("e", Verdict.PASSED),
    ]


def _is_earlier(dotted):
    """Returns whether a name such as ``pytest_k8sha.a.b.C`` is, or is inside, an earlier module or attribute."""
    parts = dotted.removeprefix(PACKAGE).split(".")
    for count in range(1, len(parts) + 1):
        module = ".".join(parts[: count - 1])
        name = ".".join(parts[:count])
        if current_name(name) != name:
            return True
        if parts[count - 1] in NAMES.get(module, {}) | IMPORTED_NAMES.get(module, {}):
            return True
    return False


def _earlier_names_in(text):
    """Returns the earlier names that source code or a page imports, mentions in full, or calls on a judge."""
    names = [name.replace(":", ".") for name in re.findall(r"\bpytest_k8sha(?:[.:]\w+)+", text)]
    for module, imported in re.findall(r"from (pytest_k8sha[\w.]*) import (\([^)]*|.*)", text):
        without_comments = re.sub(r"#.*", "", imported)
        for item in without_comments.strip("(").split(","):
            names += [f"{module}.{name}" for name in re.findall(r"\w+", item)[:1]]

    methods = "|".join(path.removeprefix("Judge.") for path in MEMBERS["rules.judge"])
    calls = re.findall(rf"\bjudge\.(?:{methods})\(", text)
    return [name for name in names if _is_earlier(name)] + calls


def _uses(paths):
    return {
        str(path.relative_to(ROOT)): names
        for path in paths
        if (names := _earlier_names_in(path.read_text()))
    }


def test_the_search_finds_each_kind_of_use():
    text = """
        from pytest_k8sha import _process, check
        from pytest_k8sha.core.model import (
            Verdict,
            Finding,
        )
        Lazy("pytest_k8sha.kube.client:Client")
        judge.bad(pod, seen="it is not ready")
    """
    assert len(_earlier_names_in(text)) == 4


def test_the_package_uses_no_earlier_name():
    """mypy finds the other uses: it knows no earlier member or parameter, except the methods of `Judge`."""
    paths = [*ROOT.glob("pytest_k8sha/**/*.py"), *ROOT.glob("suites/**/*.py")]
    assert _uses(path for path in paths if path.parent.name != "_compat") == {}


def test_the_tests_and_scripts_use_no_earlier_name():
    """Except those that are about earlier releases."""
    paths = [
        path for folder in ("tests", "benchmarks", "ci") for path in ROOT.glob(f"{folder}/**/*.py")
    ]
    about_earlier_releases = re.compile(r"/compat/|earlier|/lint/test_declarations")

    current = [
        path for path in paths if not about_earlier_releases.search(str(path.relative_to(ROOT)))
    ]

    assert _uses(current) == {}


def test_the_manual_and_the_examples_use_no_earlier_name():
    pages = [path for path in ROOT.glob("docs/*.md") if path.name != "upgrading.md"]
    programs = [*ROOT.glob("examples/**/*.py"), *ROOT.glob("templates/**/*.py")]
    assert _uses([ROOT / "README.md", *pages, *programs]) == {}


def test_no_offered_name_warns(tmp_path):
    lines = [f"from {module} import {name}" for module, name in api.offered()]
    done = _python(tmp_path, lines, "-Walways")
    assert [line for line in done.stderr.splitlines() if PACKAGE in line] == []


def test_applying_the_tables_does_not_warn(tmp_path):
    """Importing a current module is silent, also if a row names a function or class that has been renamed since."""
    modules = sorted(name for name in {*MEMBERS, *PARAMETERS} if not name.startswith("_compat."))
    done = _python(tmp_path, [f"import {PACKAGE}{name}" for name in modules], "-Walways")
    assert [
        line for line in done.stderr.splitlines() if "is deprecated" in line and PACKAGE in line
    ] == []
