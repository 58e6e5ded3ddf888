"""Describes the linter's rules from their declarations, for ``k8sha explain`` and the reference pages."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING, Any

from pytest_k8sha.lint import rule_runner
from pytest_k8sha.lint.chaos import linter as chaos
from pytest_k8sha.lint.declarations import ALL_IMAGES, Declaration, declared_in
from pytest_k8sha.lint.for_systems.config_files import CONFIG_FORMATS
from pytest_k8sha.lint.for_systems.system_rules import LINT_RULES
from pytest_k8sha.lint.for_systems.text_files import TEXT_FORMATS, TextFormat
from pytest_k8sha.lint.sources import objects, refusals

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import Rule

PREFACE = """\
# Rules of `k8sha lint`

[`k8sha lint`](lint.md) applies these rules in addition to the [checks](checks.md) that run on manifests. The ids never
change. A finding can have another severity and a more specific remedy than its rule. `ci/docs` generates this page.

### What counts as broken

`--fail-on broken` fails on:

- the errors of these rules, except those about wide access or a setting without effect;
- the errors of checks whose [cause](problems.md) is broken, such as a route to a missing Service;
- a field that is misspelt or in the wrong place. Any other unknown field may belong to a newer Kubernetes;
- the warnings whose consequence is certain, such as a key that the referenced ConfigMap lacks, or a node port that one
  chart claims twice.

### What the rules read

Some rules also read Prometheus' configuration and rules, the values of vcluster, Cilium and Calico, `haproxy.cfg` and
`keepalived.conf`, as plain files and in ConfigMaps. Any other file that you pass by name must contain Kubernetes
objects, or be a file for istioctl, kind or kubeadm. Otherwise it gets LNT-002. In a folder, it is skipped.

A script is parsed, and never run. The rules follow `sh -c`, here-documents, functions that are called once and
variables with one literal value, but not `kubectl exec`. A script that cannot be parsed, or that has more than 200,000
characters or 2,000 commands, is listed under `unknown`.

The rules know these images, from their public registries: `postgres`, `mysql`, `mariadb`, `mongo`, `redis`,
`valkey/valkey`, `minio/minio`, `minio/mc`, `thanos`, `amazon/aws-cli`, `curlimages/curl`, `alpine`, `busybox`, `debian`
and `ubuntu`. That knowledge comes from their Dockerfiles and issue trackers; the images were not run. A rule is silent
if anything else could explain the manifest: another image or registry, a script that installs packages or sources a
file, `envFrom` with a Secret, or a ConfigMap or role that is not in the manifests.

A port named `metrics`, `monitoring` or `health` is taken to serve only metrics. A workload with any other port is
treated as serving user requests.

A Service, budget or NetworkPolicy that selects no pod is an error if a workload has its name or nearly has its labels.
Otherwise it is a warning, because another chart may deploy the pods. Helm hooks are skipped.

### What is not rendered

These are listed as not checked, and are not errors:

- a remote base or dependency, a plugin, or `helmCharts`;
- a chart that needs a value from its user, from a Secret or from a URL;
- a missing file that `.gitignore` or `.gitmodules` covers, or for which there is a `NAME.example`;
- input whose program is missing, is too old, needs more than 60 seconds, or prints more than 32 MiB.

`--since` lints the revision in a temporary folder, without its submodules.

### What is not fixed

The fixes of AVL-WRK-006 and AVL-SPR-002 are left out if something could block the rollout, such as required
anti-affinity, and the remedy then names the obstacle. `--fix` never writes `maxUnavailable: 0`, because manifests
cannot show that the cluster has room for a surge pod. It does not change a document with YAML anchors, with a variable
in a numeric field, or with SOPS metadata.

### Findings in JSON

Each finding has `id`, `cause`, `broken` and, with an earlier result, `new`. The cause of an LNT rule is its id in lower
case. Accepted findings are under `accepted`. `renderable` lists the charts and kustomizations that rendered.
"""


CHAOS_PREFACE = """\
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

_CHAOS_SECTIONS = {"CHL-0": "Files, objects and structure", "CHL-7": "Annotations and status"}


def declarations() -> list[Declaration]:
    """Returns the declarations of the linter and of all installed systems."""
    for_files = [entry.mistakes for entry in TEXT_FORMATS] + [
        entry.mistakes for entry in CONFIG_FORMATS
    ]
    listed = [
        declaration
        for entry in (rule_runner.BUILT_IN, *LINT_RULES)
        for declaration in entry.declarations
    ]
    return [*declared_in(objects, refusals), *listed, *declared_in(*for_files)]


def rules() -> dict[Rule, list[str]]:
    """Returns each rule with what it reads, sorted by id."""
    reads: dict[Rule, list[str]] = {}
    for declaration in declarations():
        for rule in declaration.rules:
            reads[rule] = list(dict.fromkeys([*reads.get(rule, ()), *_inputs(declaration)]))
    return dict(sorted(reads.items(), key=lambda item: item[0].id))


def _inputs(declaration: Declaration) -> list[str]:
    """Describes what a rule's function reads."""
    files = declaration.files or declaration.manifests
    if isinstance(files, TextFormat):
        return [f"the configuration of {files.program}"]
    if files:
        return [files if isinstance(files, str) else files.name]
    if declaration.images == ALL_IMAGES:
        return ["every container"]

    inputs = []
    for group, kind in declaration.kinds:
        inputs.append(f"{kind}.{group}" if "." in group else kind)
    return inputs + [f"the image {image}" for image in declaration.images]


def descriptions() -> dict[str, dict[str, Any]]:
    """Returns each rule by its id, with the keys that describe a check."""
    keys = ("id", "title", "severity", "why", "remedy")
    return {
        rule.id: {key: getattr(rule, key) for key in keys} | {"impact": "", "controls": []}
        for rule in rules()
    }


def markdown() -> str:
    """Returns the reference page of ``k8sha lint``."""
    parts = [PREFACE]
    for rule, reads in rules().items():
        parts += [f"## {rule.id}\n", *_paragraphs(rule), f"Reads: {', '.join(reads)}.\n"]
    return "\n".join(parts)


def chaos_markdown() -> str:
    """Returns the reference page of ``k8sha chaos lint``."""
    preface = CHAOS_PREFACE
    titles = dict(_CHAOS_SECTIONS)
    for engine in chaos.CHAOS_LINTERS:
        titles.update(engine.sections)
        if engine.note:
            preface += f"- {engine.note}\n"

    parts = [preface]
    # A section has the rules whose ids start alike, such as CHL-4 for CHL-401.
    for prefix, section in groupby(chaos.rules(), key=lambda rule: rule.id[:5]):
        parts.append(f"## {titles.get(prefix, prefix)}\n")
        for rule in section:
            parts += [f"### {rule.id}\n", *_paragraphs(rule)]
    return "\n".join(parts)


def _paragraphs(rule: Rule) -> list[str]:
    paragraphs = [f"**{rule.title}** ({rule.severity}). {rule.why}\n", f"Remedy: {rule.remedy}.\n"]
    if rule.fix:
        paragraphs.append(f"`--fix` {rule.fix}.\n")
    return paragraphs
