"""The files of the job that ``k8sha install`` prints. Credentials come from a Secret, and never from its ConfigMap."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from pytest_k8sha.core import commands, temporary, text_files, yaml_io
from pytest_k8sha.core.errors import FileProblems, UsageError
from pytest_k8sha.core.safety import written_credentials
from pytest_k8sha.core.yaml_io.documents import parse
from pytest_k8sha.drills.digests import is_credential_file
from pytest_k8sha.models.tenants.discovery import mapping
from pytest_k8sha.nightly.installation import FLEET, TENANTS
from pytest_k8sha.runs import inputs

_KEY = re.compile(r"(?!\.+$)[-._a-zA-Z0-9]+")


def read(paths: list[tuple[str, Path | None]], job: str, namespace: str) -> dict[str, str]:
    """Returns the ConfigMap's data. Raises `UsageError` for a file that has a credential, or would fail in the job."""
    files: dict[str, str] = {}
    for name, path in paths:
        if path is None:
            continue
        if name in files or not _KEY.fullmatch(name):
            raise UsageError(
                "each file needs a unique name of letters, digits and . _ -", value=str(path)
            )

        files[name] = text_files.read(path)
        _refuse_credentials(name, path, files[name], secret_command(job, namespace, [str(path)]))

    _validate(files)
    return files


def cluster_count(files: Mapping[str, str]) -> int:
    """Returns how many clusters a job with these validated files checks."""
    if FLEET not in files:
        return 1
    return len(yaml_io.load(files[FLEET], scalars="text")["clusters"])


def secret_command(job: str, namespace: str, paths: list[str]) -> str:
    """Returns the command that creates the Secret whose keys appear in the job's folder."""
    sources = commands.Options([f"--from-file={path}" for path in paths])
    return commands.command(
        "kubectl -n {} create secret generic {} {}", namespace, f"{job}-files", sources
    )


def secret_keys(files: Mapping[str, str]) -> list[str]:
    """Returns the kubeconfigs that the files expect in the job's folder. Raises `UsageError` for another folder."""
    references: set[str] = set()
    for name, text in files.items():
        if name.endswith((".yaml", ".yml", ".json")):
            references.update(
                _kubeconfigs([data for data, _ in parse(text, name, [], scalars="k8sha")])
            )

    keys = set()
    for path in map(Path, references):
        if path.is_absolute():  # only the pod can tell whether it exists
            continue
        if not _KEY.fullmatch(str(path)):
            remedy = f"the job has one folder: refer to it as {path.name}"
            raise UsageError("a kubeconfig is in another folder", value=str(path), remedy=remedy)
        keys.add(path.name)
    return sorted(keys - files.keys())


def _kubeconfigs(node: object) -> Iterator[str]:
    """Yields the values of the key ``kubeconfig``, which personas and clusters have."""
    if isinstance(node, dict):
        if isinstance(node.get("kubeconfig"), str):
            yield node["kubeconfig"]
        node = list(node.values())

    if isinstance(node, list):
        for item in node:
            yield from _kubeconfigs(item)


def _refuse_credentials(name: str, path: Path, text: str, command: str) -> None:
    line = written_credentials.first_line_in(text)
    # The certificate of a CA is public, although its file is named like that of a key.
    is_certificate = "-----BEGIN CERTIFICATE-----" in text
    if line is None and (is_certificate or not is_credential_file(Path(name), text)):
        return

    remedy = f"leave out this --file, and put it into the Secret for the job's folder: `{command}`"
    if name in {FLEET, TENANTS, inputs.EXCEPTIONS.name}:
        remedy = "remove the credential from the file; the job's Secret can provide it as env:KEY"

    place = f"{path}:{line}" if line else str(path)
    raise UsageError(
        f"{place} seems to have a credential, which a ConfigMap would expose", remedy=remedy
    )


def _validate(files: Mapping[str, str]) -> None:
    """Validates the fleet and mapping files in a folder like that of the job, without reading any kubeconfig."""
    clusters = {}
    with temporary.folder() as folder:
        for name, text in files.items():
            Path(folder, name).write_text(text, "utf-8")
        for name in secret_keys(files):
            Path(folder, name).touch()

        try:
            if TENANTS in files:
                mapping.read_file(Path(folder, TENANTS), load_kubeconfigs=False)
            if FLEET in files:
                clusters = inputs.read_fleet((), Path(folder, FLEET)).clusters
        except FileProblems as error:
            remedy = (
                "the job has one folder: refer to other files by their names, "
                "and add them with --file unless they are kubeconfigs"
            )
            raise UsageError(str(error).replace(f"{folder}/", ""), remedy=remedy) from error

    for name, order in clusters.items():
        if order.provider != "context":
            raise UsageError(
                f"cluster {name}: the job cannot create one",
                value=order.provider,
                allowed=["context"],
            )
