"""Input beyond a limit is refused with the file and the limit, and input within the limits is read."""

from __future__ import annotations

import gzip
import io
import re
import sys
import tarfile
import zipfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters import spec as fleet
from pytest_k8sha.clusters.kube import kubeconfig, manifests
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import limits, yaml_io
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain, journal
from pytest_k8sha.drills import controls
from pytest_k8sha.drills import files as drills
from pytest_k8sha.drills import report as drill
from pytest_k8sha.drills.continuity import files as continuity
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.experiments.failover import plan as failover
from pytest_k8sha.experiments.faults import files as experiments
from pytest_k8sha.models.tenants.discovery import mapping
from pytest_k8sha.models.tenants.resource_usage import prices
from pytest_k8sha.results import exceptions

if TYPE_CHECKING:
    from collections.abc import Callable

READERS: dict[str, Callable[[Path], object]] = {
    "backup": backup.read,
    "continuity": lambda path: continuity.load([path]),
    "controls": controls.load,
    "drill": drills.load,
    "exceptions": exceptions.read,
    "experiment": lambda path: experiments.load([path]),
    "failover plan": failover.load,
    "fleet": lambda path: fleet.from_file(path, Registry()),
    "kubeconfig": lambda path: kubeconfig.load(str(path), None),
    "manifests": lambda path: manifests.load([path]),
    "mapping": mapping.read_file,
    "prices": prices.read,
    "restore plan": plan.load,
}

CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\n"


def aliases(levels: int, template: str = "[{}]") -> str:
    """Each level refers to the previous one ten times."""
    lines = [
        f"k{n}: &k{n} {template.format(', '.join([f'*k{n - 1}'] * 10))}"
        for n in range(1, levels + 1)
    ]
    return "\n".join(["k0: &k0 {a: b}", *lines]) + "\n"


BEYOND = {
    "flow nesting": ("a: " + "[" * 30_000 + "]" * 30_000, "limit of 100 levels"),
    "block nesting": ("- " * 30_000 + "a", "limit of 100 levels"),
    "nesting by aliases": (
        f"a: &a {'[' * 60}{']' * 60}\nb: {'[' * 60}*a{']' * 60}",
        "limit of 100 levels",
    ),
    "recursive alias": ("a: &a [*a]", "limit of 100 levels"),
    "recursive merge": ("a: &a {<<: *a}", "limit of 100 levels"),
    "aliases": (aliases(9), "limit of 500,000 values"),
    "merge keys": (aliases(9, "{{<<: [{}]}}"), "limit of 500,000 values"),
    "aliases in many documents": ("---\n".join([aliases(4)] * 20), "limit of 500,000 values"),
    "aliases of a long string": (f"a: &a {'x' * 70_000}\nb: [{'*a, ' * 1000}]", "limit of 64 MiB"),
}


def refusal(read: Callable[[Path], object], path: Path) -> str:
    with pytest.raises(FileProblems) as caught:
        read(path)
    assert caught.value.exit_code == 2
    return str(caught.value)


def sparse(path: Path, size: int, start: str = "") -> Path:
    with path.open("w") as file:
        file.write(start)
        file.truncate(size)
    return path


def test_the_manual_lists_every_limit() -> None:
    """The table in docs/input-files.md has the value of each constant, in their order."""
    page = (Path(__file__).parents[3] / "docs" / "input-files.md").read_text()
    units = {"MiB": limits.MIB, "GiB": limits.GIB}
    rows = re.findall(r"^\|[^|]+\| ([\d,]+) (\w+) \|", page, re.MULTILINE)
    constants = [
        v for name, v in vars(limits).items() if type(v) is int and name not in {"MIB", "GIB"}
    ]
    assert [int(number.replace(",", "")) * units.get(unit, 1) for number, unit in rows] == constants


@pytest.mark.parametrize("reader", READERS)
def test_every_reader_enforces_the_limits(reader: str, tmp_path: Path) -> None:
    """Depth, aliases and size are refused, with the name of the file."""
    path = tmp_path / "input.yaml"
    for text, limit in BEYOND.values():
        path.write_text(text)
        assert re.search(rf"input\.yaml:\d+: .*{limit}", refusal(READERS[reader], path))
    sparse(path, limits.FILE_SIZE + 1, "# comment\n" * 500)
    assert "input.yaml: is larger than the limit of 128 MiB" in refusal(READERS[reader], path)


def test_input_at_the_limits_is_read() -> None:
    """100 levels and 370,000 values from aliases are accepted; one more level is not."""
    assert yaml_io.load("[" * 100 + "]" * 100)
    assert yaml_io.load(aliases(5))["k5"][9][9][9][9][9] == {"a": "b"}
    with pytest.raises(yaml_io.YamlLimitExceeded):
        yaml_io.load("[" * 101 + "]" * 101)


@pytest.mark.parametrize("depth", [101, 100_000])
def test_deep_json_in_a_backup_is_refused(depth: int, tmp_path: Path) -> None:
    """JSON has the same depth limit as YAML, also where Python's parser would accept it."""
    (tmp_path / "a.json").write_text("[" * depth + "]" * depth)
    assert "a.json: is nested deeper than the limit of 100 levels" in refusal(backup.read, tmp_path)


def test_a_stream_is_cut_off_at_the_limit() -> None:
    """A device or a pipe has no size that could be checked first."""
    assert "limit of 2 MiB" in refusal(
        lambda path: limits.read_bytes(path, 2 << 20), Path("/dev/zero")
    )


@pytest.mark.parametrize(
    ("name", "kind", "size", "limit"),
    [
        ("a.json", tarfile.REGTYPE, 5 << 30, "limit of 4 GiB"),
        ("a.json", tarfile.REGTYPE, 900 << 20, "limit of 250 times its size"),
        ("skipped.bin", tarfile.REGTYPE, 5 << 30, "limit of 4 GiB"),
    ],
)
def test_an_archive_is_refused_by_its_declared_size(
    name: str, kind: bytes, size: int, limit: str, tmp_path: Path
) -> None:
    """The archive has only the header, so reading the member would give another error."""
    member = tarfile.TarInfo(name)
    member.type, member.size = kind, size
    path = tmp_path / "backup.tgz"
    path.write_bytes(gzip.compress(member.tobuf()))
    assert limit in refusal(backup.read, path)


def test_an_extended_header_counts_towards_the_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """tarfile reads such a header by itself: at once, or in newer releases in parts. So it needs real content."""
    monkeypatch.setattr(limits, "COMPRESSION_RATIO_FROM", 1 << 20)
    header = tarfile.TarInfo("header")
    header.type = tarfile.XHDTYPE
    header.size = 8 << 20
    path = tmp_path / "backup.tgz"
    path.write_bytes(gzip.compress(header.tobuf() + bytes(header.size)))

    assert "limit of 250 times its size" in refusal(backup.read, path)


def packed(folder: Path, content: bytes, name: str = "a.yaml") -> list[Path]:
    """The same backup as a file, a gzip file, a zip archive, tar archives and a folder."""
    (folder / "plain").mkdir()
    (folder / "plain" / name).write_bytes(content)
    (folder / "b.gz").write_bytes(gzip.compress(content))
    with zipfile.ZipFile(folder / "b.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr(name, content)
    for compression in ("", "gz", "bz2", "xz"):
        mode: Any = f"w:{compression}"
        with tarfile.open(folder / f"b.tar{compression}", mode) as tar:
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    return [folder / "plain" / name, *folder.iterdir()]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces RLIMIT_AS")
def test_a_small_backup_is_read_under_a_memory_limit(tmp_path: Path) -> None:
    """Reading reserves no memory for the size limit; UTF-16 and an upper-case extension work in every format."""
    paths = packed(tmp_path, CONFIG_MAP.replace("\n", "\r\n").encode("utf-16"), "A.YAML")
    program = (
        "import pathlib, resource, sys; resource.setrlimit(resource.RLIMIT_AS, (1 << 30, 1 << 30))\n"
        "from pytest_k8sha.experiments.backups.manifests import backup\n"
        "print(*(key.name for path in sys.argv[1:] for key in backup.read(pathlib.Path(path)).objects))"
    )
    done = processes.run([sys.executable, "-c", program, *map(str, paths)], timeout=60)
    assert done.stdout.split() == ["settings"] * 8, done.stderr


@pytest.mark.parametrize(
    "read", [hash_chain.read, hash_chain.verify, journal.read, lambda path: drill.load([path])]
)
def test_a_long_line_is_refused(read: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Records and journals are read line by line, up to the limit."""
    monkeypatch.setattr(limits, "LINE_SIZE", limits.MIB)
    path = sparse(tmp_path / "record.jsonl", 8 << 30, "{}\n")
    assert "record.jsonl:2: the line is longer than the limit of 1 MiB" in refusal(read, path)


def test_a_large_file_that_is_not_a_record_is_refused_early(tmp_path: Path) -> None:
    """A log file does not become millions of problems."""
    path = tmp_path / "record.jsonl"
    path.write_text("\n" * 1_000_000)
    assert "limit of 10,000" in refusal(hash_chain.read, path)
