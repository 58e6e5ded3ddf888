"""Builds the binaries from Go modules with ``go build``, if no prebuilt ones are available.

``k8s.io/kubernetes`` and etcd replace some of their modules with local folders, which only the main module may do. So a
generated module requires them and pins the replaced modules by version. KWOK is built as published. The flags make the
build independent of its path and a third faster: no debug information is generated, which the linker would drop, and
the compiler collects garbage less often.
"""

from __future__ import annotations

import json
import os
import re
import shutil
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local.components import KUBERNETES
from pytest_k8sha.clusters.providers.local.progress import ProgressReporter
from pytest_k8sha.core import clock, files, temporary
from pytest_k8sha.core.durations import HOUR, format_minutes
from pytest_k8sha.core.runtime import processes

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress
    from pytest_k8sha.clusters.providers.local.components import Family

_STAGING = re.compile(r"^\s+(k8s\.io/[a-z-]+) => \./staging", re.MULTILINE)
_GO_LINE = re.compile(r"^go (\S+)", re.MULTILINE)
_BUILD_TIMEOUT = HOUR
_FETCH_TIMEOUT = 1200.0
_KWOK = "sigs.k8s.io/kwok"
_FLAGS = "-trimpath -buildvcs=false -gcflags=all=-dwarf=false"
_PLAIN = ("-gcflags=all=-dwarf=false -l", "-gcflags=std=-dwarf=false")
"""Disables inlining outside the standard library for KWOK, which saves a fifth of the build; its load is light."""
_STANDARD = ("net/http/pprof", "html/template", "encoding/xml", "archive/tar")
"""These import nearly all that the programs use of the standard library."""
_STAMP = "k8s.io/component-base/version"
SECONDS = {"kubernetes": 720, "etcd": 100, "kwok": 110}
"""The duration of a first build on two CPUs."""


def go() -> Path | None:
    path = shutil.which("go")
    return Path(path) if path else None


class Builder:
    """Builds programs; ``folder`` keeps the modules that name their sources."""

    def __init__(self, tool: Path, folder: Path, progress: Progress) -> None:
        self._go = tool
        self._folder = folder
        self._progress = progress
        self._env = {**os.environ, "CGO_ENABLED": "0", "GOFLAGS": _FLAGS, "GOGC": "400"}

    def build(self, family: Family, target: Path) -> None:
        """Builds the family's binaries and moves each atomically into ``target``. Raises `ProgramFailed` with the tail
        of the compiler's output."""
        deadline = clock.Deadline(_BUILD_TIMEOUT)
        self._progress(
            f"{family}: building it from source; a first build takes about {format_minutes(SECONDS[family.name])}"
        )
        target.mkdir(parents=True, exist_ok=True)
        # Compile the standard library while the modules download, when the CPUs would be idle.
        with ThreadPoolExecutor(1) as pool:
            standard = pool.submit(self._run, target, ["build", *_STANDARD], _BUILD_TIMEOUT)
            module, packages, flags = self._sources(family)
            self._run(module, ["list", "-deps", *packages], _FETCH_TIMEOUT)
            standard.result()

        with temporary.folder(target) as output:
            self._compile(family, module, packages, flags, output)
            for name, package in zip(family.programs, packages, strict=True):
                # Go calls a program as its package, without the number of a major version.
                with files.replacing(target / name, mode=0o755) as part:
                    (output / package.removesuffix("/v3").rpartition("/")[2]).replace(part)

        self._progress(f"{family}: built in {format_minutes(deadline.spent)}")

    def _sources(self, family: Family) -> tuple[Path, list[str], str]:
        """The folder of a module that names the sources, the packages of the programs, and what the linker stamps."""
        match family.name:
            case "kubernetes":
                packages = [f"k8s.io/kubernetes/cmd/{name}" for name in family.programs]
                module = self._created(
                    f"kubernetes-{family.version}", partial(self._kubernetes, family.version)
                )
                return module, packages, _stamps(family.version)
            case "etcd":
                modules = {"etcd": "go.etcd.io/etcd/server/v3"}
                packages = [
                    modules.get(name, f"go.etcd.io/etcd/{name}/v3") for name in family.programs
                ]
                # Not `etcd-VERSION`: there earlier releases keep a module without the tools.
                module = self._created(
                    f"etcd-and-tools-{family.version}", partial(self._etcd, family.version)
                )
                return module, packages, ""
            case _:
                # KWOK is built in Go's module cache, to which the build writes nothing.
                published = self._module(f"{_KWOK}@v{family.version}")["Dir"]
                return Path(published), [f"{_KWOK}/cmd/kwok"], ""

    def _compile(
        self, family: Family, module: Path, packages: list[str], flags: str, output: Path
    ) -> None:
        """Builds the packages into ``output``, and reports how many are compiled."""
        # Those that an earlier build compiled are not counted, nor are they among the names that -v writes.
        build_flags = _PLAIN if family.name == "kwok" else ()
        stale = [
            "list",
            "-deps",
            *build_flags,
            "-f",
            "{{if .Stale}}{{.ImportPath}}{{end}}",
            *packages,
        ]
        package_count = len(self._run(module, stale, _FETCH_TIMEOUT).split())
        pace = ProgressReporter(self._progress, str(family))
        arguments = [
            "build",
            "-v",
            *build_flags,
            "-ldflags",
            f"-s -w {flags}",
            "-o",
            f"{output}{os.sep}",
            *packages,
        ]

        def report(stderr: str) -> None:
            pace.reaches(stderr.count("\n"), package_count, "packages compiled")

        self._run(module, arguments, _BUILD_TIMEOUT, report)

    def _kubernetes(self, version: str, module: Path) -> None:
        """Writes a Go module that requires Kubernetes, and pins its staging modules to the matching
        version.
        """
        self._progress(f"Kubernetes {version}: fetching its modules")
        source = Path(self._module(f"k8s.io/kubernetes@v{version}")["GoMod"]).read_text()
        lines = [
            f"\t{path} => {path} v0.{version.removeprefix('1.')}"
            for path in _STAGING.findall(source)
        ]
        language = _GO_LINE.search(source)
        head = f"module k8sha/kubernetes\n\ngo {language[1] if language else '1.24'}\n"
        requirement = (
            f"\nrequire k8s.io/kubernetes v{version}\n\nreplace (\n" + "\n".join(lines) + "\n)\n"
        )
        (module / "go.mod").write_text(head + requirement)
        imports = "".join(
            f'\t_ "k8s.io/kubernetes/cmd/{command}"\n' for command in KUBERNETES.programs
        )
        (module / "tools.go").write_text(
            f"//go:build tools\n\npackage tools\n\nimport (\n{imports})\n"
        )
        self._run(module, ["mod", "tidy"], _FETCH_TIMEOUT)

    def _etcd(self, version: str, module: Path) -> None:
        """Writes a Go module that requires etcd and its tools."""
        (module / "go.mod").write_text("module k8sha/etcd\n\ngo 1.24\n")
        modules = [
            f"go.etcd.io/etcd/{name}/v3@v{version}" for name in ("server", "etcdctl", "etcdutl")
        ]
        self._run(module, ["get", *modules], _FETCH_TIMEOUT)

    def _created(self, name: str, create: Callable[[Path], None]) -> Path:
        """Returns the folder of a module. Unless it is complete, ``create`` gets it empty, under a lock."""
        from filelock import FileLock

        module = self._folder / name
        self._folder.mkdir(parents=True, exist_ok=True)
        with FileLock(self._folder / f"{name}.lock", timeout=_FETCH_TIMEOUT):
            if not (module / "done").exists():
                shutil.rmtree(module, ignore_errors=True)
                module.mkdir()
                create(module)
                (module / "done").touch()
        return module

    def _module(self, module: str) -> Mapping[str, str]:
        """Downloads a Go module, and returns Go's description of it, with the paths ``Dir`` and
        ``GoMod``.
        """
        self._folder.mkdir(parents=True, exist_ok=True)
        return dict(
            json.loads(
                self._run(self._folder, ["mod", "download", "-json", module], _FETCH_TIMEOUT)
            )
        )

    def _run(
        self, module: Path, arguments: list[str], timeout: float, watch: Progress | None = None
    ) -> str:
        argv: list[str | Path] = [self._go, *arguments]
        return processes.run(
            argv, timeout=timeout, env=self._env, cwd=module, die_with_parent=True, watch=watch
        ).stdout


def _stamps(version: str) -> str:
    """Returns the linker flags that set the version which a Kubernetes program reports."""
    stamps = {"gitVersion": f"v{version}", "gitMajor": "1", "gitMinor": version.split(".")[1]}
    stamps |= {"gitTreeState": "clean", "buildDate": "1970-01-01T00:00:00Z"}
    return " ".join(f"-X {_STAMP}.{key}={value}" for key, value in stamps.items())
