"""The groups of inputs. Each function gets the files of the old version's repository."""

from __future__ import annotations

import gzip
import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path

from ci.comparison import facts, mutant_inputs
from ci.comparison.model import Input, RequestLog, Skipped, Step
from ci.comparison.mutant_inputs import AUDIT_LOG

type Inputs = Iterator[Input | Skipped]

STORED = "tests/unit/compat/stored"
JUDGED = (0, 1)
"""The exit codes of a command whose checks may fail."""

NIGHT_CHECKS = "TEN-ACC-001 TEN-ACC-008 TEN-ACC-010 TEN-ACC-011 TEN-VIS-001 TEN-NET-015"
"""The checks with which the stores of earlier releases were recorded."""


def interface(sources: Path) -> Inputs:
    options = (sources / "docs" / "options.md").read_text()
    commands = ["k8sha", *re.findall(r"(?m)^#{3,} `(k8sha [a-z -]+)`$", options)]
    usage_and_first_column = facts.lines(r"^Usage: .*|^  [-a-z]\S*(?: \S+)*?(?=  |$)")
    yield Input("help", [Step(f"{each} --help", usage_and_first_column) for each in commands])

    program = Path(__file__).with_name("public_names.py")
    files = _files(program, sources / "docs" / "api.md")
    yield Input("public names", [Step("python public_names.py", facts.lines(".+"))], files)

    plugin = [
        Step("python -m pytest --help", facts.lines(r"^  (?:--k8sha-|k8sha_)[\w-]+")),
        Step("python -m pytest --markers", facts.lines(r"^@pytest\.mark\.\w+")),
        Step("python -m pytest --fixtures", facts.lines(r"^(\w+(?: \[\w+ scope\])?) -- ")),
    ]
    yield Input("options, markers and fixtures", plugin)
    yield Input("catalogue", [Step("k8sha catalog --json", facts.answer())])

    collect = "python -m pytest --collect-only -q"
    node_ids = facts.lines(r"^\S+::.*")
    yield Input("node ids", [Step(f"{collect} --pyargs pytest_k8sha.suites", node_ids)])

    projects = sorted(ini.parent for ini in sources.glob("examples/*/pytest.ini"))
    steps = [Step(f"cd {project.name} && {collect}", node_ids) for project in projects]
    yield Input("node ids of the examples", steps, _files(*projects))


def handbook(sources: Path) -> Inputs:
    findings = facts.answer("findings")
    experiments = Step("k8sha chaos lint experiments --json", facts.answer("objects"), JUDGED)
    yield Input("bundled experiments", [experiments], _files(sources / "fixtures" / "experiments"))

    if folder := _shared("K8SHA_TEST_DATA", "../handbook"):
        # One of its files is no valid YAML, for which the exit code is 2.
        lint = "k8sha lint handbook --format json"
        steps = [
            Step(f"{lint} > lint.json; code=$?; cat lint.json; exit $code", findings, (1, 2)),
            Step(f"{lint} --baseline lint.json", findings, (0, 1, 2)),
        ]
        yield Input("handbook", steps, _files(folder))
    else:
        yield Skipped("handbook", "there is no folder handbook beside K8SHA_TEST_DATA")

    if folder := _shared("K8SHA_TEST_DATA", "chaos-mesh"):
        step = Step("k8sha chaos lint chaos-mesh --json", findings, (1, 2))
        yield Input("examples of Chaos Mesh", [step], _files(folder))
    else:
        yield Skipped("examples of Chaos Mesh", "K8SHA_TEST_DATA has no folder chaos-mesh")


def records(sources: Path) -> Inputs:
    stored = sources / STORED
    steps = [
        Step("k8sha verify record.jsonl --json", facts.answer("whole")),
        Step("k8sha report record.jsonl --json", facts.report),
    ]
    yield Input("first record", steps, _files(stored / "record.jsonl"))

    for archive in sorted(stored.glob("releases/*.tar.gz")):
        exceptions = f"exceptions-{archive.name.partition('.')[0]}.yaml"
        steps = [
            Step(f"tar -xzf {archive.name}"),
            Step("k8sha verify evidence.tar.gz --key public.pem --json", facts.answer("whole")),
            Step("k8sha findings run --json", facts.answer("problems"), JUDGED),
            Step("k8sha history store --json", facts.answer("open")),
            Step(f"k8sha report run --exceptions {exceptions} --json", facts.report),
        ]
        files = _files(archive) | _unpacked(stored / "overlap" / f"{exceptions}.gz")
        yield Input(f"release {archive.name}", steps, files)

    files = _unpacked(*stored.glob("upgrade/*.gz"))
    report = "k8sha report record-with-codes.jsonl --json"
    steps = [
        Step(f"{report} --compare record-04b5516.jsonl", facts.report),
        Step(f"{report} --compare record-b78736c.jsonl", facts.report),
        Step(f"k8sha history {' '.join(sorted(_records(files)))} --json", facts.answer("open")),
    ]
    yield Input("records without cause codes", steps, files)


def stores(sources: Path) -> Inputs:
    if not (overlap := sources / STORED / "overlap").is_dir():
        yield Skipped("stores", f"there is no folder {STORED}/overlap")
        return

    archives = sorted(overlap.parent.glob("releases/*.tar.gz"))
    files = _files(*archives, *overlap.glob("*.yaml")) | _unpacked(*overlap.glob("*.gz"))
    steps = [Step("k8sha up --cluster lab=local"), Step("kubectl apply -f objects.yaml")]

    cluster = "prod=context:lab,tenants=existing:tenants.yaml"
    log = RequestLog(AUDIT_LOG, facts.audited_requests)
    for baseline in sorted(name for name in files if name.startswith("baseline-")):
        release = baseline.removeprefix("baseline-").removesuffix(".json")
        store = f"{release}/store"
        if f"{release}.tar.gz" in files:
            steps.append(Step(f"mkdir {release} && tar -xzf {release}.tar.gz -C {release}"))
        else:
            steps.append(Step(f"mkdir -p {store} && cp {baseline} {store}/baseline.json"))

        night = f"k8sha nightly {NIGHT_CHECKS} --cluster {cluster} --records {store} --night later"
        accepted = f"--exceptions exceptions-{release}.yaml"
        steps += [
            Step(f"{night} --api-only --out night-{release}", facts.exit_code_only, JUDGED, log),
            Step(f"k8sha history {store} --json", facts.answer("open")),
            Step(f"k8sha report night-{release} {accepted} --json", facts.run_report),
        ]

    writes = RequestLog(AUDIT_LOG, facts.audited_writes)
    for archive in archives:
        restore = f"k8sha restore manifests {archive.name.partition('.')[0]}/backup --into lab"
        steps.append(Step(f"{restore} --overwrite", facts.exit_code_only, log=writes))
    yield Input("another night, and a restore", steps, files)


def examples(sources: Path) -> Inputs:
    guide = (sources / "docs" / "writing-checks.md").read_text()
    blocks = re.findall(r"(?ms)^```\w+\n(.*?)^```$", guide)
    check = next(block for block in blocks if block.startswith("# test_secrets.py"))
    broken = next(block for block in blocks if "name: reads-secrets" in block)

    files = _files(sources / "examples" / "operator")
    files |= {"test_secrets.py": check.encode(), "broken.yaml": broken.encode()}
    log = RequestLog(AUDIT_LOG, facts.audited_writes)
    pytest = "python -m pytest --k8sha-cluster lab=local --k8sha-out ../operator-out"
    run = "k8sha run test_secrets.py --cluster lab=local --json"
    steps = [
        Step("k8sha up --cluster lab=local"),
        Step(f"cd operator && {pytest}", facts.exit_code_only, log=log),
        Step("k8sha report operator-out --json", facts.verdicts),
        Step(f"{run} --out good", facts.verdicts, log=log),
        Step("kubectl apply -f broken.yaml"),
        Step(f"{run} --out broken", facts.verdicts, (1,), log),
    ]
    yield Input("an operator, and a user's check", steps, files)
    yield Skipped("the other folders of examples", "they need kind")


def dumps(_sources: Path) -> Inputs:
    folder = _shared("K8SHA_TEST_DATA", "dumps")
    server = _shared("K8SHA_RIG", "serve-dump")
    if not folder or not server:
        yield Skipped("dumps", "they need dumps in K8SHA_TEST_DATA, and serve-dump in K8SHA_RIG")
        return

    check = "k8sha check --skip AVL-WIF --no-rehearse-patches --json"
    log = RequestLog("requests.log", facts.served_requests)
    for dump in sorted(folder.glob("*.jsonl.gz")):
        # A dump has the addresses of other people's machines, and some checks connect to addresses.
        served = f"python serve-dump --log requests.log {dump.name} -- {check}"
        command = f"unshare -n sh -c 'ip link set lo up && {served}'"
        yield Input(dump.name, [Step(command, facts.run_report, JUDGED, log)], _files(dump, server))


def clusters(_sources: Path) -> Inputs:
    if not (folder := _shared("K8SHA_TEST_DATA", "clusters")):
        yield Skipped("clusters", "K8SHA_TEST_DATA has no folder clusters")
        return

    yield Skipped("the requests to snapshots", "a copy has no audit log")
    for snapshot in sorted(folder.glob("*.jsonl")):
        command = f"k8sha check --cluster prod=twin,snapshot={snapshot.name} --json"
        yield Input(snapshot.name, [Step(command, facts.run_report, JUDGED)], _files(snapshot))


def _shared(variable: str, name: str) -> Path | None:
    """Returns a file or folder below the folder that a variable names, if it exists."""
    if not os.environ.get(variable):
        return None

    path = Path(os.environ[variable], name).resolve()
    return path if path.exists() else None


def _files(*paths: Path) -> dict[str, bytes]:
    """Reads files and folders, each under its own name."""
    found = {}
    for path in paths:
        for file in path.rglob("*") if path.is_dir() else [path]:
            if file.is_file() and "__pycache__" not in file.parts:
                found[str(file.relative_to(path.parent))] = file.read_bytes()
    return found


def _unpacked(*paths: Path) -> dict[str, bytes]:
    return {path.stem: gzip.decompress(path.read_bytes()) for path in paths}


def _records(files: dict[str, bytes]) -> list[str]:
    return [name for name in files if name.endswith(".jsonl")]


GROUPS: dict[str, Callable[[Path], Inputs]] = {
    "interface": interface,
    "handbook": handbook,
    "records": records,
    "mutants": mutant_inputs.inputs,
    "dumps": dumps,
    "stores": stores,
    "examples": examples,
    "clusters": clusters,
}
QUICK = ("interface", "handbook", "records")
