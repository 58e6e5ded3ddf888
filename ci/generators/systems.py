"""What the product assumes of other systems (`assumptions.yaml`), and the page that is made of it."""

from __future__ import annotations

from pathlib import Path
from typing import Literal

from pydantic import BaseModel, ConfigDict, Field

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.tables import markdown_table

FOLDER = Path(__file__).resolve().parents[2] / "pytest_k8sha" / "systems"

HEAD = """\
# Supported systems

Generated from `assumptions.yaml` by `ci/docs`.

The checks read the objects of other systems as the systems' own sources describe them. *Supported* are the versions
from the oldest to the newest one whose source was found to have each value below. Only the versions under *ran* were
run, and some of them are outside that range. A system that is not in this table is judged by its Kubernetes objects
alone.

| level | meaning |
|---|---|
| manifests | `k8sha lint` finds its mistakes before they are deployed |
| state | read-only checks judge its objects and their status on a cluster |
| behaviour | experiments with traffic, writes or faults passed against the real program, in the version under *ran* |

The section of each system names the experiments that failed or did not run. Without the level *behaviour*, a system's
experiments, if it has any, are not known to pass against the real program. A system without any level has no checks of
its own; other checks take its objects into account.

**Most of these programs are not part of every CI run.** Their tests run in rotation, and many are skipped unless the
program was built beforehand. A version under *ran* means that the tests passed with it at least once, possibly with an
earlier version of pytest-k8sha.

The programs were built from source or installed from packages; their published images were not run. They ran on one
machine: on kind, or as processes next to a local control plane with simulated nodes.
"""


class Assumption(BaseModel):
    """One value, or several. ``at`` is the file of the source that has it, or an address; ``text`` is how that file
    writes it, where it differs. ``since`` is the first version that has it."""

    model_config = ConfigDict(extra="forbid")

    value: str | list[str] = Field(alias="is")
    text: str | list[str] = ""
    at: str = ""
    says: str
    since: str = ""

    @property
    def values(self) -> list[str]:
        return [self.value] if isinstance(self.value, str) else self.value


class System(BaseModel):
    """One file. ``groups`` are the API groups, and the domains of labels, that modules of the product read. ``ran`` is
    the version of the real program against which the tests passed."""

    model_config = ConfigDict(extra="forbid")

    system: str
    source: str
    versions: list[str]
    groups: list[str]
    page: str
    read: str
    levels: list[Literal["manifests", "state", "behaviour"]] = []
    ran: str = ""
    notes: list[str] = []
    """Paragraphs for the user: what the checks of this system need, and how it behaves in them."""
    lint: dict[str, str] = {}
    """What a lint rule finds in the files of this system, by the id of the rule."""
    assumed: dict[str, Assumption] = Field(min_length=1)
    not_judged: list[str] = Field(min_length=1)

    def __getitem__(self, name: str) -> str:
        """The only value of an assumption."""
        (value,) = self.assumed[name].values
        return value

    def each(self, name: str) -> list[str]:
        """The values of an assumption."""
        return self.assumed[name].values

    @property
    def supported(self) -> str:
        """The versions, as the page has them."""
        if not self.versions:
            return "the current one"
        return " to ".join(
            dict.fromkeys("the main branch" if v == "HEAD" else f"`{v}`" for v in self.versions)
        )


def load(name: str) -> System:
    """One system by the name of its folder."""
    path = FOLDER / name.replace("-", "_") / "assumptions.yaml"
    return System.model_validate(yaml_io.load(path.read_text(), scalars="k8sha"))


def every() -> dict[str, System]:
    """All systems by the names of their folders."""
    names = sorted(path.parent.name.replace("_", "-") for path in FOLDER.glob("*/assumptions.yaml"))
    return {name: load(name) for name in names}


def page() -> str:
    """docs/systems.md."""
    systems = sorted(every().values(), key=lambda system: system.system.lower())
    overview = []
    for system in systems:
        link = f"[{system.system}](#{_anchor(system.system)})"
        overview.append([link, ", ".join(system.levels), system.ran, system.supported, system.read])

    header = ["system", "levels", "ran", "supported", "what is read"]
    lines = [HEAD, *markdown_table(header, overview)]
    for system in systems:
        lines += _section(system)
    return "\n".join(lines) + "\n"


def _section(system: System) -> list[str]:
    """Returns the lines about one system."""
    page_name = system.page.removesuffix(".md").replace("-", " ")
    lines = ["", f"## {system.system}", f"What is judged: [{page_name}]({system.page}).", ""]

    for note in system.notes:
        lines += [note, ""]

    if system.lint:
        rules = [
            [f"[{rule}](lint-rules.md#{rule.lower()})", finds]
            for rule, finds in system.lint.items()
        ]
        lines += [*markdown_table(["lint rule", "finds"], rules), ""]

    rows = [_row(system, assumption) for assumption in system.assumed.values()]
    lines += markdown_table(["assumed", "meaning", "source"], rows)

    lines += ["", "Not judged, and limits of the tests:", ""]
    lines += [f"- {text}" for text in system.not_judged]
    return lines


def _row(system: System, assumption: Assumption) -> list[str]:
    values = ", ".join(f"`{value}`" for value in assumption.values)
    since = f" (since {assumption.since})" if assumption.since else ""
    return [values, assumption.says + since, _link(system, assumption)]


def _link(system: System, assumption: Assumption) -> str:
    """Where the newest version has it."""
    if not assumption.at or "://" in assumption.at:
        address = assumption.at or system.source
        return f"[{address.rstrip('/').rpartition('/')[2]}]({address})"
    path = assumption.at.split()[-1]
    newest = system.versions[-1]
    version = "HEAD" if _numbers(assumption.since) > _numbers(newest) else newest
    return f"[{path.rpartition('/')[2]}]({system.source}/blob/{version}/{path})"


def _numbers(version: str) -> list[int]:
    return (
        [int(part) for part in version.removeprefix("v").split(".")]
        if version.startswith("v")
        else []
    )


def _anchor(heading: str) -> str:
    return "".join(c for c in heading.lower() if c.isalnum() or c in " -_").replace(" ", "-")
