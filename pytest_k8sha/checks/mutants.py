"""Mutants: deliberately broken set-ups. The checks that a mutant names must fail on it, with the right reason."""

from __future__ import annotations

import copy
import os
import re
import shutil
from collections.abc import Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, ValidationInfo, field_validator

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.catalogue.declaration import ID_PATTERN, Catalogue, CheckSpec
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.kubernetes.patches import PatchOperation, apply_step, merge
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.registry import System, systems
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.yaml_io import models

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.manifests import Manifest


class Break(BaseModel):
    """A fault that the cluster's provider injects before the checks run; the mutant then gets a cluster of its own."""

    model_config = ConfigDict(extra="forbid")

    op: Literal["stop", "kill", "freeze", "certify", "learner", "fill", "rewind"] = Field(
        description="certify: a serving certificate that is valid for `seconds`; learner: an etcd learner "
        "member that was never started; fill: etcd is filled up to its quota; rewind: once etcd has lost its quorum, "
        "every member is restored from a snapshot from the beginning of the run"
    )
    component: str
    member: int = 0
    seconds: float = 0.0


class Spoil(BaseModel):
    """Damage to a file of a backup, in the folder that the restore plan names as ``${folder}``."""

    model_config = ConfigDict(extra="forbid")

    file: str
    op: Literal["cut", "flip", "edit", "remove", "write", "age"]
    bytes: int = Field(0, description="cut: the number of bytes to remove from the end")
    find: str = Field("", description="edit: the text to replace, which must exist")
    replace: str = Field("", description="edit: the replacement; write: the content of the file")
    seconds: int = Field(0, description="age: how far the modification time is set back")

    def apply(self, folder: Path) -> None:
        """Damages the file. Raises ValueError when there is nothing to damage, since the mutant would equal the good
        set-up.

        ``flip`` changes one byte in the longest run of zeros, which is unused space; ``age`` sets the file's date back.
        """
        path = folder / self.file
        if self.op == "write":
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(self.replace)
            return
        if not path.exists():
            raise ValueError(f"the mutant cannot damage {self.file}: the file does not exist")

        match self.op:
            case "cut":
                data = path.read_bytes()
                path.write_bytes(data[: len(data) - self.bytes])
            case "flip":
                content = bytearray(path.read_bytes())
                zeros = max(
                    re.finditer(rb"\x00{64,}", content), key=lambda run: run.end() - run.start()
                )
                content[(zeros.start() + zeros.end()) // 2] = 0xFF
                path.write_bytes(content)
            case "edit":
                text = path.read_text()
                if self.find not in text:
                    raise ValueError(
                        f"the mutant cannot edit {self.file}: it does not contain {self.find!r}"
                    )
                path.write_text(text.replace(self.find, self.replace))
            case "remove":
                if path.is_dir():
                    shutil.rmtree(path)
                else:
                    path.unlink()
            case "age":
                moment = path.stat().st_mtime - self.seconds
                os.utime(path, (moment, moment))


class Change(BaseModel):
    """A change to objects of the good set-up. Objects of ``kind`` (and of ``name``, where given) are merged with
    ``patch`` (RFC 7386), changed by the ``steps`` of a JSON patch (RFC 6902), or removed."""

    model_config = ConfigDict(extra="forbid")

    kind: str
    name: str = Field(
        "", description="the name as written in the file; empty means every object of the kind"
    )
    namespace: str = ""
    patch: dict[str, Any] | None = Field(
        None, description="a merge patch: null removes a key, a list is replaced"
    )
    steps: list[PatchOperation] = Field(
        default_factory=list, description="a JSON patch, for fields inside lists"
    )
    delete: bool = Field(False, description="omit the object")  # noqa: FBT003 - a default of pydantic

    def fits(self, manifest: Manifest) -> bool:
        """Whether the change applies to a manifest."""
        meta = manifest.get("metadata") or {}
        return (
            manifest.get("kind") == self.kind
            and self.name in {"", meta.get("name", "")}
            and self.namespace in {"", meta.get("namespace", "")}
        )


class ExpectedFinding(BaseModel):
    """A failed finding that a check must report on a mutant. In ``code`` and ``object``, ``*`` matches any text."""

    model_config = ConfigDict(extra="forbid")

    check: str = Field(
        "", description="the check that reports it; empty means each of the mutant's checks"
    )
    code: str = Field(
        min_length=1, description="the cause code, whole or up to any colon; `a | b` accepts either"
    )
    object: str = Field("*", description="the finding's name, or its subject if it has no name")
    contains: list[str] = Field(
        default_factory=list,
        description="data that the finding must quote, such as a name or a number; no wording",
    )

    def matches(self, name: str, code: str, text: str) -> bool:
        """Whether a failed finding with this object, cause code and text is the expected one."""
        if not _matches(self.object, name):
            return False

        codes = self.code.split(" | ")
        if not any(_matches(each, code) or _matches(f"{each}:*", code) for each in codes):
            return False
        return all(value in text for value in self.contains)


def _matches(pattern: str, text: str) -> bool:
    """Matches a pattern in which only ``*`` is special. Names such as ``containers[0]`` have brackets."""
    escaped = re.sub(r"[\[?]", r"[\g<0>]", pattern)
    return fnmatchcase(text, escaped)


class Mutant(BaseModel):
    """One file of ``fixtures/mutants/SUITE/``. ``name`` is the file's stem, ``suite`` its folder."""

    model_config = ConfigDict(extra="forbid")

    title: str = Field(description="what is broken, in one sentence")
    checks: list[str] = Field(min_length=1, description="the checks that must fail")
    findings: list[ExpectedFinding] = Field(
        default_factory=list, description="findings that the checks must report"
    )
    says: list[str] = Field(
        default_factory=list, description="strings that must all appear in the failed findings"
    )
    base: str = Field(
        "good", description="the template (tenancy) or the workloads (availability) it starts from"
    )
    cluster: dict[str, Any] = Field(
        default_factory=dict, description="provider options; the mutant gets its own cluster"
    )
    files: dict[str, str] = Field(
        default_factory=dict,
        description="files that the options of the cluster name as `${folder}/NAME`",
    )
    overlay: list[dict[str, Any]] = Field(
        default_factory=list,
        description="manifests applied over the good set-up; `${tenant}`, `${neighbour}`",
    )
    patch: list[Change] = Field(
        default_factory=list, description="changes to objects of the good set-up"
    )
    faults: list[Break] = Field(
        default_factory=list, description="faults in control plane components"
    )
    options: list[str] = Field(
        default_factory=list, description="additional options of the run, such as --k8sha-goal"
    )
    together: str = Field(
        "",
        description="mutants with the same value share a cluster; their options, files, faults and plans are merged",
    )
    plan: dict[str, Any] = Field(
        default_factory=dict,
        description="parts of the restore or federation plan that differ; `${folder}` holds the backups. For a "
        "failover, `gate` changes the plan that the mechanism uses, and `told` the plan that the run is given",
    )
    contexts: dict[str, Literal["dead", "slow", "poor", "twin"]] = Field(
        default_factory=dict,
        description="additional clusters of the fleet, as contexts. dead: no response; slow: each response takes more "
        "than a second; poor: few permissions, with a one-hour token; twin: the first cluster under a second name",
    )
    spoil: list[Spoil] = Field(
        default_factory=list, description="damage to the backups, in this order"
    )
    fix: bool = Field(False, description="true if the failed findings have fixes that resolve them")  # noqa: FBT003
    no_fix: str = Field(
        "", description="why the failed findings have no fix: the decision that the user must make"
    )
    name: str = ""
    suite: str = ""

    @field_validator("checks")
    @classmethod
    def _ids(cls, value: list[str]) -> list[str]:
        malformed = [check for check in value if not ID_PATTERN.fullmatch(check)]
        if malformed:
            raise ValueError(f"{', '.join(malformed)}: a check id has the form ABC-DEF-123")
        return value

    @field_validator("findings")
    @classmethod
    def _of_own_checks(
        cls, value: list[ExpectedFinding], info: ValidationInfo
    ) -> list[ExpectedFinding]:
        checks = info.data.get("checks")
        for finding in value:
            if checks and finding.check and finding.check not in checks:
                raise ValueError(
                    f"{finding.check} is not one of the mutant's checks: {', '.join(checks)}"
                )
        return value

    def changed(self, objects: Sequence[Manifest]) -> list[Manifest]:
        """Returns the objects of the good set-up with this mutant's changes, followed by its overlay.

        Raises ValueError for a change that matches no object, since the mutant would equal the good set-up.
        """
        result = [copy.deepcopy(o) for o in objects]
        for change in self.patch:
            matches = [o for o in result if change.fits(o)]
            if not matches:
                raise ValueError(
                    f"mutant {self.name}: there is no {change.kind} {change.name} to change"
                )
            if change.delete:
                result = [o for o in result if o not in matches]

            for manifest in matches:
                merged = merge(manifest, change.patch) if change.patch else dict(manifest)
                for step in change.steps:
                    apply_step(merged, step)
                manifest.clear()
                manifest.update(merged)

        return [*result, *copy.deepcopy(self.overlay)]


def union(mutants: Sequence[Mutant]) -> Mutant:
    """Combines several mutants into one broken set-up, in which each must be detected.

    Raises ValueError when they contradict each other, since a finding could not be attributed.
    """
    first = mutants[0]
    empty: dict[str, Any] = {"cluster": {}, "plan": {}, "files": {}, "contexts": {}}
    empty |= {"checks": [], "spoil": [], "overlay": [], "faults": [], "options": []}
    combined = first.model_copy(update=empty)

    for mutant in mutants:
        _add_cluster_options(combined, mutant)
        _add_plan(combined, mutant)
        if mutant.patch or mutant.base != first.base:
            raise ValueError(f"mutant {mutant.name}: changes to the base cannot be shared")

        combined.checks += mutant.checks
        combined.spoil += mutant.spoil
        combined.overlay += mutant.overlay
        combined.faults += mutant.faults
        combined.options += mutant.options
        combined.files |= mutant.files
        combined.contexts |= mutant.contexts

    combined.name = first.together
    combined.title = "; ".join(mutant.title for mutant in mutants)
    combined.checks = sorted(set(combined.checks))
    return combined


def _add_cluster_options(combined: Mutant, mutant: Mutant) -> None:
    for key, value in mutant.cluster.items():
        earlier = combined.cluster.setdefault(key, value)
        if earlier != value:
            raise ValueError(
                f"mutant {mutant.name}: {key} is {earlier!r} in another one of {mutant.together}"
            )


def _add_plan(combined: Mutant, mutant: Mutant) -> None:
    plan = merge(combined.plan, mutant.plan)

    # Merging the earlier plan again changes something only if this mutant has replaced one of its values.
    if merge(plan, combined.plan) != plan:
        raise ValueError(
            f"mutant {mutant.name}: its plan contradicts another one of {mutant.together}"
        )
    combined.plan = plan


def load(paths: Iterable[Path]) -> dict[str, Mutant]:
    """Reads the mutants of files and folders (``*.yaml`` below them), by ``SUITE/NAME``.

    Raises `FileProblems` with the validation errors of all files.
    """
    files: list[Path] = []
    for path in paths:
        if path.is_dir():
            files += sorted(path.rglob("*.yaml"))
        else:
            files.append(path)

    return _read({file: file.parent.name for file in files})


def of_system(system: System) -> dict[str, Mutant]:
    """Reads the mutants in ``fixtures/mutants/`` of a system, like `load`. For a file that is not in a subfolder, SUITE
    is the name of the system's package."""
    return _read(_files_of_system(system))


def _files_of_system(system: System) -> dict[Path, str]:
    """Returns the suite of each mutant file of a system."""
    folder = system.fixtures / "mutants"
    package = system.package.rpartition(".")[2]

    suites_by_file = {}
    for file in sorted(folder.rglob("*.yaml")):
        suites_by_file[file] = package if file.parent == folder else file.parent.name
    return suites_by_file


def built_in() -> dict[str, Mutant]:
    """Reads the mutants of the core and of the built-in systems, like `load`."""
    files = sorted(bundled("fixtures", "mutants").rglob("*.yaml"))
    suites_by_file = {file: file.parent.name for file in files}
    for system in systems():
        if system.built_in:
            suites_by_file |= _files_of_system(system)

    return _read(suites_by_file)


def catalogue_of(folders: Sequence[Path] = ()) -> Catalogue:
    """Returns the catalogue of the folders, or of the bundled suites, with the bundled mutants and those of all
    installed systems."""
    catalogue = Catalogue.of(folders or [bundled("suites")])
    named = [*named_checks(bundled("fixtures")).items()]
    for system in systems():
        for name, mutant in of_system(system).items():
            named.append((name, mutant.checks))

    pairs = {(name, check) for name, checks in named for check in checks}
    # In the order of their files.
    for name, check in sorted(pairs, key=lambda pair: f"{pair[0]}.yaml".split("/")):
        catalogue.mutants.setdefault(check, []).append(name)
    return catalogue


def named_checks(fixtures: Path) -> dict[str, list[str]]:
    """Maps each mutant (``suite/name``) to the checks that must fail on it, sorted by mutant."""
    checks_by_mutant = {}
    root = fixtures / "mutants"
    for path in sorted(root.rglob("*.yaml")):
        data = yaml_io.load(path.read_text(), scalars="k8sha")
        if isinstance(data, dict) and isinstance(data.get("checks"), list):
            name = path.relative_to(root).with_name(data.get("name") or path.stem)
            checks_by_mutant[name.as_posix()] = list(map(str, data["checks"]))
    return checks_by_mutant


def read_only(mutants: Mapping[str, Mutant], checks: Mapping[str, CheckSpec]) -> dict[str, Mutant]:
    """Returns the mutants that name a read-only check."""
    selected = {}
    for name, mutant in mutants.items():
        if any(checks[check_id].impact is Impact.OBSERVE for check_id in mutant.checks):
            selected[name] = mutant
    return selected


def _read(suites_by_file: Mapping[Path, str]) -> dict[str, Mutant]:
    problems: list[FileProblem] = []
    mutants: dict[str, Mutant] = {}
    for file, suite in suites_by_file.items():
        try:
            mutant = models.load(
                file, Mutant, expected="one mutant is expected, as one YAML mapping"
            )
        except FileProblems as error:
            problems += error.problems
            continue

        mutant.name = mutant.name or file.stem
        mutant.suite = mutant.suite or suite
        mutants[f"{mutant.suite}/{mutant.name}"] = mutant

    if problems:
        raise FileProblems(problems)
    return mutants
