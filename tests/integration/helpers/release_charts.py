"""Writes the two versions of the good chart, or of one of its mutants, and runs commands on them."""

from __future__ import annotations

import json
import os

import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.systems.helm import SYSTEM
from tests.integration.helpers.helm import find_helm

CLUSTER = "c=local,nodes=3,audit=none"
TEMPLATES = list(yaml.safe_load_all((SYSTEM.fixtures / "release.yaml").read_text()))
MUTANTS = {m.name: m for m in mutants.load([SYSTEM.fixtures / "mutants" / "releases"]).values()}

CLUSTER_WIDE = """
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: shop-reader, annotations: {helm.sh/resource-policy: keep}}
rules: []
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: shop-hook, annotations: {helm.sh/hook: "post-install,post-upgrade"}}
rules: []
---
apiVersion: v1
kind: ConfigMap
metadata: {name: shop-elsewhere, namespace: kube-public}
data: {version: "{{ .Chart.Version }}"}
"""
CRD = MUTANTS["crd-stale"].files["old/crds/wheel.yaml"]


def variant(name, **fields):
    """Returns a change to the good chart, in the form of a mutant."""
    return mutants.Mutant(title=name, name=name, checks=["AVL-REL-001"], **fields)


def write(folder, mutant, side):
    """Writes the ``old`` or the ``new`` version."""
    objects = mutant.changed(TEMPLATES) if side == "new" else TEMPLATES
    version = "2.0.0" if side == "new" else "1.0.0"
    files = {
        "Chart.yaml": f"{{apiVersion: v2, name: {mutant.name}, version: {version}}}",
        "templates/release.yaml": yaml.safe_dump_all(objects, width=1000),
    }
    for name, text in mutant.files.items():
        prefix, _, path = name.partition("/")
        if prefix in {side, "both"}:
            files[path] = text

    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def write_pair(folder, mutant):
    """Returns the arguments of `k8sha chart` for both versions."""
    old = write(folder / "old", mutant, "old")
    new = write(folder / "new", mutant, "new")
    return ["chart", new, "--from", old, "--cluster", CLUSTER, "--out", folder / "out"]


def path_with_helm(major):
    return os.pathsep.join([str(find_helm(major).parent), os.environ["PATH"]])


def results(out):
    """Returns the result of each check from a record."""
    lines = [json.loads(line)["data"] for line in (out / "record.jsonl").read_text().splitlines()]
    return {line["check"]: line for line in lines if "verdict" in line}
