"""Lists the rules of the linter, for its reference page and for SARIF."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.lint.chaos import k8sha_experiment
from pytest_k8sha.lint.engine import documents, structure
from pytest_k8sha.lint.engine.finding import Rule
from pytest_k8sha.lint.for_systems.chaos_linters import CHAOS_LINTERS

if TYPE_CHECKING:
    from types import ModuleType

_SECTIONS = {"CHL-0": "Files, objects and structure", "CHL-7": "Annotations and status"}

PREFACE = """\
# Rules of `k8sha chaos lint`

`k8sha chaos lint FILE…` reads the manifests of chaos engines without a cluster. It reports what the API server would
reject, what the engine would silently drop, and what would be reported as injected but change nothing. It also reads
K8shaExperiment files, with the engine manifests in them. The ids never change.
This page is generated from the code by `k8sha chaos rules --markdown`.

- Exit code: 2 when a file cannot be read, 1 with errors, 5 without any experiment, else 0.
  `--strict` makes warnings errors.
- `--json` and `--sarif` (SARIF 2.1.0) print the findings for programs.
- `--fix` applies the remedies that need no decision. It keeps comments, and skips anchors, flow style and JSON
  that it would have to move. Rules that it can fix are marked.
- A comment `# k8sha: allow CHL-406` on the line of a finding, or alone on the line above, allows that rule there. The
  summary and `--json` report how many findings were allowed.
- `--schemas DIR` takes the structure from CRDs instead of the bundled fields.
"""


def rules_in(*modules: ModuleType) -> list[Rule]:
    """Returns the rules that the modules define or import."""
    return [
        value for module in modules for value in vars(module).values() if isinstance(value, Rule)
    ]


def rules() -> list[Rule]:
    """Returns all rules, sorted by id. Raises ValueError if two rules share an id."""
    by_id: dict[str, Rule] = {}
    engine_rules = [rule for linter in CHAOS_LINTERS for rule in linter.rules]
    for rule in [*rules_in(documents, k8sha_experiment, structure), *engine_rules]:
        if by_id.setdefault(rule.id, rule) is not rule:
            raise ValueError(f"two rules are {rule.id}")

    return [by_id[id_] for id_ in sorted(by_id)]


def markdown() -> str:
    """Returns the reference page of all rules."""
    parts = [PREFACE + "".join(f"- {linter.note}\n" for linter in CHAOS_LINTERS if linter.note)]
    sections = _SECTIONS | {
        prefix: title for linter in CHAOS_LINTERS for prefix, title in linter.sections.items()
    }
    # A section has the rules whose ids start alike, such as CHL-4 for CHL-401.
    group = ""
    for rule in rules():
        if rule.id[:5] != group:
            group = rule.id[:5]
            parts.append(f"## {sections.get(group, group)}\n")

        fix = f"`--fix`: {rule.fix}.\n\n" if rule.fix else ""
        section = (
            f"**{rule.title}** ({rule.severity}). {rule.why}\n\nRemedy: {rule.remedy}.\n\n{fix}"
        )
        parts.append(f"### {rule.id}\n\n{section.rstrip()}\n")
    return "\n".join(parts)
