"""Each YAML and TOML example of the manual is read by the loader of its file type."""

from __future__ import annotations

import json
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.checks import mutants
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.drills import files as drills
from pytest_k8sha.drills.continuity import files as continuity
from pytest_k8sha.experiments.backups import plan as restore_plan
from pytest_k8sha.experiments.failover import plan as failover_plan
from pytest_k8sha.experiments.faults import files as experiments
from pytest_k8sha.experiments.federation import engines
from pytest_k8sha.experiments.federation import plan as federation
from pytest_k8sha.experiments.monitoring import plan as monitoring_plan
from pytest_k8sha.lint.relations import schema as relations
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.discovery import mapping
from pytest_k8sha.results import exceptions
from pytest_k8sha.runs.inputs import read_fleet
from tests.unit.manual.examples import ROOT, Block, blocks

CLUSTERS = ["east", "west", "hub"]
CONTEXTS = ["acme-dev", "prod-eu", "staging"]
FILES = [
    "etcd.db",
    "manifests.tgz",
    "pgbackrest.conf",
    "scratch/empty",
    "drill-in-march/record.jsonl",
    "platform/crds.yaml",
    "global-rules.yaml",
    "vcluster-0.36.1.tgz",
    "vcluster.yaml",
    "batch.sh",
    "back.sh",
    "drain.sh",
    "switch.sh",
    "who.sh",
    "power",
    "region",
    "kubectl",
    "ssh",
    "../tests/test_orders.py",
]
"""Files and programs that the examples name, and whose content the loaders do not read."""


def example(text: str) -> Any:
    """Returns the first YAML example that contains the text."""
    return yaml.safe_load(next(block.text for block in blocks("yaml") if text in block.text))


def complete(path: Path, base: dict[str, Any]) -> Path:
    """Adds the keys that an excerpt leaves out."""
    data = yaml.safe_load(path.read_text())
    if base.keys() - data.keys():
        path.write_text(yaml.safe_dump(base | data))
    return path


def load_drill(path: Path) -> None:
    base = {"scenario": "An excerpt.", "people": {"operator": "Ada", "approver": "Li"}}
    keys = yaml.safe_load(path.read_text())
    if "clusters" not in keys and keys.get("type") != "tabletop":
        base |= {"clusters": {"east": {"provider": "local"}}}
    if "steps" not in keys:
        base |= {"steps": [{"name": "Ask", "manual": {"question": "Is it up?", "expect": "yes"}}]}
    if "standby" in keys:
        base |= {
            "clusters": {name: {"provider": "local"} for name in ("east", "west")},
            "failover": "example",
        }
        base |= {"impact": "disrupt"}
    drills.load(complete(path, base).rename(path.with_name("example.drill.yaml")))


def load_objects(path: Path) -> None:
    """Experiments are loaded. Other objects must be valid for the API server, as far as the linter knows their kind."""
    text = path.read_text()
    if "K8shaExperiment" in text or "chaos-mesh.org" in text:
        assert experiments.load([path])
    elif not text.startswith("# k8sha-trial/"):
        # incomplete on purpose; test_hub_engines.py adds the rest.
        output = CliRunner().invoke(app, ["lint", "--format", "json", str(path)]).stdout
        assert [
            found for found in json.loads(output)["findings"] if found["rule"].startswith("LNT-")
        ] == []


def load_experiment_part(path: Path) -> None:
    base = example(
        "kind: K8shaExperiment" if path.read_text().startswith("spec:") else "kind: NetworkChaos"
    )
    load_objects(complete(path, base))


def load_gitlab_include(path: Path) -> None:
    header = next(yaml.safe_load_all((ROOT / "templates" / "pytest-k8sha.yml").read_text()))
    for include in yaml.safe_load(path.read_text())["include"]:
        assert include["inputs"].keys() <= header["spec"]["inputs"].keys()


def load_workflow(path: Path) -> None:
    """tests/unit/test_workflows.py runs actionlint on each workflow that begins with its path."""
    assert path.read_text().startswith("# .github/workflows/")


def load_hook(path: Path) -> None:
    offered = {hook["id"] for hook in yaml.safe_load((ROOT / ".pre-commit-hooks.yaml").read_text())}
    assert {
        hook["id"] for repo in yaml.safe_load(path.read_text())["repos"] for hook in repo["hooks"]
    } <= offered


LOADERS: dict[str, Callable[[Path], object]] = {
    "apiVersion": load_objects,
    "metadata spec": load_experiment_part,
    "jobs": load_workflow,
    "include": load_gitlab_include,
    "run": lambda _: None,  # a step of a workflow; test_commands.py parses its command
    "steps steady_state standby": load_drill,
    "members alerts": lambda path: failover_plan.load(
        complete(path, example("mechanism:")), CLUSTERS
    ),
    "server": lambda path: monitoring_plan.load(path, CLUSTERS),
    "engine sets balancers networks": lambda path: federation.load(path, CLUSTERS, engines.known()),
    "etcd velero databases applications volumes postgres": restore_plan.load,
    "annual_drills improvements incidents critical_resources": lambda path: continuity.load([path]),
    "clusters": lambda path: read_fleet((), path, Registry()),
    "tenants": mapping.read,
    "personas": lambda path: template.read(path, {"tenant": "acme"}),
    "exceptions": exceptions.read,
    "repos": load_hook,
    "Cache.cache.example.com": relations.read,
    "overlay": lambda path: mutants.load([path]),
}
"""Top-level keys that identify a file type, and its loader. The first match counts."""


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Has the files that the examples refer to."""
    folder = tmp_path / "plans"
    kubeconfig = {
        "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}],
        "users": [{"name": "u", "user": {"token": "example"}}],
        "contexts": [{"name": name, "context": {"cluster": "c", "user": "u"}} for name in CONTEXTS],
    }
    modifier = {
        "conditions": {"groupResource": "services"},
        "patches": [{"operation": "remove", "path": "/spec/type"}],
    }
    bia = (ROOT / "fixtures" / "restore" / "bia.yaml").read_text()
    files = dict.fromkeys(FILES, "") | {
        "bia.yaml": bia,
        "../continuity/bia.yaml": bia,
        "dev.yaml": yaml.safe_dump(kubeconfig),
        "modifiers.yaml": yaml.safe_dump({"version": "v1", "resourceModifierRules": [modifier]}),
        "restore.yaml": yaml.safe_dump(example("databases:")),
        "tenants.yaml": yaml.safe_dump(example("# tenants.yaml")),
    }
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o700)
    (folder / "tenants").symlink_to(ROOT / "fixtures" / "tenants")
    monkeypatch.chdir(folder)
    monkeypatch.setenv("PATH", str(folder), prepend=":")
    monkeypatch.setenv("KUBECONFIG", str(folder / "dev.yaml"))
    monkeypatch.setenv("THANOS_TOKEN", "example")
    return folder


def load(text: str, folder: Path) -> None:
    data = next(yaml.safe_load_all(text))
    keys = set(data[0] if isinstance(data, list) else data)
    loaders = [loader for names, loader in LOADERS.items() if keys & set(names.split())]
    assert loaders, f"add a row to LOADERS for one of the keys {sorted(keys)}"
    path = folder / "example.yaml"
    path.write_text(text.replace("${tenant}", "acme"))
    loaders[0](path)


@pytest.mark.parametrize("block", blocks("yaml"), ids=str)
def test_yaml_loads(block: Block, folder: Path) -> None:
    load(block.text, folder)


@pytest.mark.parametrize(
    "text", ["standby: {service: [a/b]}", "etcd: {max_ages: 6h}", "clusters: {a: {member: 3}}"]
)
def test_a_wrong_key_is_noticed(text: str, folder: Path) -> None:
    with pytest.raises(FileProblems):
        load(text, folder)


@pytest.mark.parametrize("block", blocks("toml"), ids=str)
def test_toml_loads(block: Block) -> None:
    assert tomllib.loads(block.text)
