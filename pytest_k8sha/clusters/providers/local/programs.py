"""Where the programs of a cluster come from: looked up in one documented order.

1. the folder ``K8SHA_BIN_DIR``, 2. the folder ``KUBEBUILDER_ASSETS``, 3. ``PATH`` and the cache, 4. the official
download, 5. conda-forge, 6. ``go build``. A broken binary in 1 or 2 is an error; elsewhere an unsuitable version is
skipped. Binaries from 4 to 6 go into the cache.

If no Kubernetes version is requested, the newest on this machine is used, else that of the first source.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local.commands import APISERVER, PROGRAMS
from pytest_k8sha.clusters.providers.local.components import (
    CLIENT,
    KUBERNETES,
    NODES,
    STORE,
    STORE_TOOLS,
    parts,
)
from pytest_k8sha.clusters.providers.local.program_sources import ProgramSources, Versions
from pytest_k8sha.core import wait
from pytest_k8sha.core.errors import ProgramUnavailable

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress
    from pytest_k8sha.clusters.providers.local.components import Family
    from pytest_k8sha.core.settings import Settings

_LONGEST_WAIT = 7200.0


@dataclass(frozen=True)
class InstalledProgram:
    """A program, its version, and where it came from."""

    name: str
    path: Path
    version: str
    source: str
    notes: tuple[str, ...] = ()
    """Why locations with a higher precedence were skipped."""
    named: bool = False
    """Whether the user named the folder that it is in."""


@dataclass
class Finder:
    """Finds the binaries for one Kubernetes version. Unless ``exact`` is set, an older version is accepted if it is
    available sooner. ``store`` defines the accepted etcd versions. Without ``builds``, nothing is compiled."""

    settings: Settings
    kubernetes: str
    exact: bool = False
    progress: Progress = print
    store: Family = STORE
    notes: dict[str, list[str]] = field(default_factory=dict)
    builds: bool = True

    def __post_init__(self) -> None:
        self._versions = Versions(self.settings.cache / "versions.json")
        self.ways = ProgramSources(self.settings, self._versions, self.progress, builds=self.builds)
        servers = replace(KUBERNETES, version=self.kubernetes, exact=self.exact)
        # KWOK comes first: no package has it, so its build should start early, in parallel with the rest.
        self.families = (NODES, servers, self.store)

    def all(self) -> dict[str, InstalledProgram]:
        """Returns all binaries of a cluster, and installs missing families concurrently. Raises `ProgramUnavailable`
        and `ChecksumMismatch`."""
        programs: dict[str, InstalledProgram] = {}
        jobs: dict[str, Callable[[], dict[str, InstalledProgram]]] = {}
        for family in self.families:
            installed = self.here(family)
            if len(installed) == len(family.programs):
                programs |= installed
            else:
                jobs[family.name] = partial(self._install, family)

        answers = wait.at_once(jobs, _LONGEST_WAIT)
        # Not in the order of their ends, so that each run reports the same error.
        for name in sorted(answers):
            answer = answers[name]
            if isinstance(answer, Exception):
                raise answer
            programs |= answer

        server = programs[APISERVER]
        if server.version != self.kubernetes:
            newest = "this is the newest one available without a long build"
            why = f"{server.source} has this one" if server.named else newest
            self.progress(f"Kubernetes {server.version}: no version was requested, and {why}")

        return {name: programs[name] for name in PROGRAMS}

    def prepare(self) -> None:
        """Installs everything that a local cluster can need later, including the tools for etcd snapshots.

        The etcd that comes with those tools also serves clusters, so no older one is installed.
        """
        replace(self, store=STORE_TOOLS).all()

    def get(self, name: str) -> InstalledProgram:
        """Returns one program, whatever the versions of the others are. Installs it if necessary."""
        return self.look(name) or self._install(self.family(name).only(name))[name]

    def ensure(self, family: Family) -> None:
        """Installs the family unless it is on this machine. Raises `ProgramUnavailable` and `ChecksumMismatch`."""
        if len(self.here(family)) < len(family.programs):
            self._install(family)

    def look(self, name: str) -> InstalledProgram | None:
        """The program if it is on this machine; nothing is downloaded or built."""
        return self.here(self.family(name).only(name)).get(name)

    def family(self, name: str) -> Family:
        for family in (*self.families, CLIENT):
            if name in family.programs:
                return family
        return STORE_TOOLS

    def here(self, family: Family) -> dict[str, InstalledProgram]:
        """Returns a matching set of a family's installed binaries: those in a folder that the user names and others of
        their version; else the newest version that is complete."""
        candidates = {name: self._candidates(name, family) for name in family.programs}
        version = _choose_version(family, candidates.values())

        programs = {}
        for name, copies in candidates.items():
            for copy in copies:
                if copy.named or copy.version == version:
                    programs[name] = replace(copy, notes=tuple(self.notes[name]))
                    break

                note = f"{copy.path} is {copy.version}, not {version or family.version}"
                self.notes[name].append(note)
        return programs

    def _candidates(self, name: str, family: Family) -> list[InstalledProgram]:
        """The installed copies of the program by precedence, each with the version that it reports."""
        self.notes[name] = []
        candidates = []
        for path, source, preferred in self._search_paths(name, family):
            try:
                version = self._versions.of(path)
            except ProgramUnavailable as error:
                if preferred:
                    remedy = f"replace it with {name} {family.version}, or stop using that folder"
                    raise ProgramUnavailable(error.problem, remedy=remedy) from error
                self.notes[name].append(error.problem)
                continue

            if preferred and not family.counts(version):
                self.notes[name].append(f"{path} is {version}, not {family.version}")
                continue
            candidates.append(InstalledProgram(name, path, version, source, named=preferred))
        return candidates

    def _search_paths(self, name: str, family: Family) -> Iterator[tuple[Path, str, bool]]:
        """Yields each place that has the program, with its source and whether the user named its
        folder.
        """
        folders = {
            "K8SHA_BIN_DIR": self.settings.bin_dir,
            "KUBEBUILDER_ASSETS": self.settings.kubebuilder_assets,
        }
        for variable, folder in folders.items():
            if folder is None:
                continue
            if not folder.is_dir():
                remedy = f"correct {variable}, or unset it"
                raise ProgramUnavailable(
                    f"{variable} is not a folder", value=str(folder), remedy=remedy
                )

            if (folder / name).exists():
                yield folder / name, variable, True
            else:
                self.notes[name].append(f"{variable} ({folder}) has none")

        on_path = shutil.which(name)
        if on_path:
            yield Path(on_path), "PATH", False

        for path in sorted((self.settings.cache / "bin").glob(f"{family.name}-*/{name}")):
            yield path, "cache", False

    def _install(self, family: Family) -> dict[str, InstalledProgram]:
        """Installs the missing binaries of a family into the cache, under a lock that all processes share."""
        from filelock import FileLock, Timeout

        folder = self.settings.cache / "bin"
        folder.mkdir(parents=True, exist_ok=True)
        which = family.version if family.exact else "any"
        lock = FileLock(folder / f"{family.name}-{which}.lock")
        try:
            lock.acquire(timeout=0)
        except Timeout:
            self.progress(f"{family.name}: waiting for another run to install it")
            lock.acquire(timeout=_LONGEST_WAIT)

        try:
            installed = self.here(family)  # another thread may have got it meanwhile
            missing = tuple(name for name in family.programs if name not in installed)
            if not missing:
                return installed

            requested = family
            if installed:  # the others have to go with those that the user names
                requested = replace(
                    family.pinned(next(iter(installed.values())).version), programs=missing
                )

            notes = [note for name in missing for note in self.notes[name]]
            obtained, origin = self.ways.get(requested, notes)
            copies = self.here(obtained).items()
            new_programs = {
                name: replace(copy, source=origin, notes=tuple(notes)) for name, copy in copies
            }
        finally:
            lock.release()

        lacking = [name for name in missing if name not in new_programs]
        if lacking:
            raise ProgramUnavailable(
                f"{', '.join(lacking)}: the binary from {origin} is not {obtained}"
            )
        return installed | new_programs


@dataclass(frozen=True)
class EtcdTools:
    """``etcd``, ``etcdctl`` and ``etcdutl`` for snapshots, also of a cluster that runs on an older etcd; got when first
    asked for."""

    settings: Settings
    kubernetes: str
    progress: Progress = lambda _: None

    def program(self, name: str) -> Path:
        """Returns the path of a program, and installs it if necessary. Raises `ProgramUnavailable`."""
        return self._installed(name).path

    def version(self, name: str) -> tuple[int, ...]:
        return parts(self._installed(name).version)

    def _installed(self, name: str) -> InstalledProgram:
        return Finder(
            self.settings, self.kubernetes, progress=self.progress, store=STORE_TOOLS
        ).get(name)


def _choose_version(family: Family, candidates: Collection[list[InstalledProgram]]) -> str:
    """Returns the version of the first binary in a folder that the user names, else the newest version in which all
    programs are installed; empty if there is none. ``candidates`` has the installed binaries of each program."""
    for copies in candidates:
        for copy in copies:
            if copy.named:
                return copy.version

    usable = []
    for copies in candidates:
        usable.append({copy.version for copy in copies if family.takes(copy.version)})
    return max(set.intersection(*usable), key=parts, default="")
