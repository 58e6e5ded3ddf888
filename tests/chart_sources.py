"""Writes small charts and Git repositories for the tests of where a chart comes from."""

from __future__ import annotations

import os
import tarfile
from pathlib import Path

import yaml

from pytest_k8sha.core.runtime import processes

GIT_ENVIRONMENT = {
    "GIT_CONFIG_GLOBAL": os.devnull,
    "GIT_CONFIG_NOSYSTEM": "1",
    "GIT_AUTHOR_NAME": "test",
    "GIT_AUTHOR_EMAIL": "test@example.com",
    "GIT_COMMITTER_NAME": "test",
    "GIT_COMMITTER_EMAIL": "test@example.com",
}
DEPLOYMENT = """apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Chart.Name }}
  annotations: {version: "{{ .Chart.Version }}"}
spec:
  selector: {matchLabels: {app: LABEL}}
  template:
    metadata: {labels: {app: LABEL}}
    spec:
      containers: [{name: main, image: "example.com/main:1"}]
"""


def write(path, text):
    path = Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


def write_chart(path, version="1.0.0", *, label="web", **fields):
    """Writes a chart with a Deployment. An upgrade to another ``label`` is refused."""
    path = Path(path).absolute()
    metadata = {"apiVersion": "v2", "name": path.name, "version": version, **fields}
    write(path / "Chart.yaml", yaml.safe_dump(metadata))
    write(path / "templates/deployment.yaml", DEPLOYMENT.replace("LABEL", label))
    return path


def pack(chart, package):
    Path(package).parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(package, "w:gz") as archive:
        archive.add(chart, arcname=chart.name)
    return Path(package)


def dependency(name, version, repository):
    return {"name": name, "version": version, "repository": repository}


def git(*arguments):
    """Runs Git in the working directory."""
    return processes.run(
        ["git", *arguments], env=os.environ | GIT_ENVIRONMENT, timeout=60
    ).stdout.strip()


def commit(tag=""):
    """Commits everything in the working directory, which becomes a repository if it is none."""
    if not Path(".git").exists():
        git("init", "--initial-branch=main")

    git("add", "--all")
    git("commit", "--allow-empty", "--message=change")
    if tag:
        git("tag", "--annotate", "--message=release", tag)
    return git("rev-parse", "HEAD")


def contents(folder):
    return {path: path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}
