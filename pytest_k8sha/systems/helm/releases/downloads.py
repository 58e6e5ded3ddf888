"""Downloads charts with the user's Helm, and keeps the credentials in URLs out of messages."""

from __future__ import annotations

import ipaddress
import re
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from pytest_k8sha.clusters.verbs import programs
from pytest_k8sha.clusters.verbs.programs import PAGES
from pytest_k8sha.core import commands, files, yaml_io
from pytest_k8sha.core.errors import (
    FileProblem,
    FileProblems,
    ProgramFailed,
    ProgramUnavailable,
    UsageError,
)
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.yaml_io import documents
from pytest_k8sha.systems.helm.releases import folders

_TIMEOUT = 300.0
_LONGEST_MESSAGE = 2000
_PLAIN_HTTP_SINCE = {"pull": (3, 13), "dependency build": (3, 17)}
_URL = re.compile(r"\w+://[^\s\"]+")
_USER = re.compile(r"(?<=://).*@(?!sha256:)", re.DOTALL)
"""The user and the password of a URL. A password that was not encoded can contain any character."""


def require_helm() -> None:
    """Raises `ProgramUnavailable` unless Helm is installed."""
    if not shutil.which("helm"):
        remedy = f"install Helm 3 or 4: {PAGES['helm']}"
        raise ProgramUnavailable("helm is not on PATH", remedy=remedy)


def is_url(reference: str) -> bool:
    return "://" in reference


def public(reference: str) -> str:
    """Returns a reference without the user, the password and the query, which can be a signature."""
    if not is_url(reference):
        return reference

    # An @ can be a part of the query, and a ? a part of the password.
    without_query = re.sub(r"(://[^/]*/[^?]*)\?.*", r"\1", reference)
    return _USER.sub("", without_query).partition("?")[0]


def pull(reference: str, folder: Path, *, version: str = "", repo: str = "") -> Path:
    """Downloads a chart, and returns the folder into which it was unpacked."""
    source = repo or reference
    if not is_url(source):
        source = "@" + reference.partition("/")[0]

    # Helm's --repo does not use the login or the certificates of a repository that was added.
    added = _added_name(repo)
    if added:
        source = f"@{added}"
        reference = f"{added}/{reference}"
        repo = ""

    # Helm's --repo does not take a registry.
    if repo.startswith("oci://"):
        reference = f"{repo.rstrip('/')}/{reference}"
        repo = ""

    # For the URL of a package, Helm finds the login in the user's cached indexes.
    is_package = reference.startswith(("http://", "https://"))
    access = commands.Options() if is_package else repository_options([source], folder)

    destination = folders.new(folder)
    wanted = f"{public(reference)} {version}".strip()
    problem = f"the chart {wanted} cannot be downloaded"
    if not is_url(source):  # the private cache has no index yet
        run(commands.argv("helm repo update {}", access), problem, [source])

    flags = commands.options(version=version, repo=repo, destination=destination)
    argv = commands.argv("helm pull {} {} {}", reference, flags, access)
    run(argv, problem, [source])

    package = next(destination.iterdir())
    return folders.unpack(package, folder, public(reference))


def _added_name(url: str) -> str:
    """Returns the name under which the user has added the repository at a URL; empty if there is none."""
    if not url or url.startswith("oci://"):
        return ""
    return next((str(entry["name"]) for entry in repositories() if _serves(entry, url)), "")


def repositories() -> list[dict[str, Any]]:
    """Returns the repositories that the user has added to Helm."""
    require_helm()
    answer = processes.run(commands.argv("helm env HELM_REPOSITORY_CONFIG"), timeout=60)
    path = Path(answer.stdout.strip())
    if not path.is_file():
        return []

    problems: list[FileProblem] = []
    parsed = documents.parse_file(path, problems)
    if problems:
        raise FileProblems(problems)

    config = next((data for data, _ in parsed), None)
    return list(value_at(config, "repositories") or [])


def is_in_repository(reference: str) -> bool:
    """Returns whether a reference is ``REPO/NAME`` with a repository that Helm knows."""
    match = re.fullmatch(r"([^/.][^/]*)/[^/]+", reference)
    if not match or not shutil.which("helm"):
        return False
    return any(entry.get("name") == match[1] for entry in repositories())


def repository_options(
    sources: Sequence[str], folder: Path, command: str = "pull"
) -> commands.Options:
    """Returns the options with which Helm reaches these URLs, and repositories of the form ``@NAME``.

    Helm gets a private list and cache. Otherwise it would refresh every repository that the user has added.
    """
    indexed = [source for source in sources if not source.startswith(("file://", "oci://"))]
    known = repositories() if indexed else []
    needed = [entry for entry in known if any(_serves(entry, source) for source in indexed)]

    private = folders.new(folder)
    config = private / "repositories.yaml"
    files.write(config, yaml_io.dump({"repositories": needed}))
    flags = commands.options(repository_config=config, repository_cache=private)

    # The option applies to every registry of a command.
    registries = [source for source in sources if source.startswith("oci://")]
    if registries and all(map(is_local_registry, registries)) and _has_plain_http(command):
        return commands.Options([*flags, "--plain-http"])
    return flags


def helm_version() -> str:
    """Returns the version of the Helm on PATH, such as 3.19.0. Raises `ProgramUnavailable`."""
    answer = programs.run([commands.argv("helm version --short")], need="a Helm release")
    return answer.stdout.strip().removeprefix("v").partition("+")[0]


def _has_plain_http(command: str) -> bool:
    """Whether a command of the user's Helm has the option --plain-http."""
    major_and_minor = re.findall(r"\d+", helm_version())[:2]
    return tuple(map(int, major_and_minor)) >= _PLAIN_HTTP_SINCE[command]


def _serves(entry: dict[str, Any], source: str) -> bool:
    name = entry.get("name")
    if source in {f"@{name}", f"alias:{name}"}:
        return True
    return source.rstrip("/") == str(entry.get("url")).rstrip("/")


def is_local_registry(source: str) -> bool:
    """Returns whether a source is an OCI registry on the loopback interface."""
    if not source.startswith("oci://"):
        return False

    try:
        host = urlsplit(source).hostname or ""
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def run(argv: Sequence[str], problem: str, sources: Sequence[str]) -> None:
    """Runs a command of Helm that reads ``sources``. Raises `ProgramFailed` with ``problem`` and Helm's message."""
    require_helm()
    for source in sources:
        _check_url(source)

    remedy = "check the name, the version and the address; log in with `helm repo add` or `helm registry login`"
    try:
        answer = processes.run(argv, timeout=_TIMEOUT, check=False)
    except ProgramFailed as error:  # its value is the command, with the credentials
        raise ProgramFailed(f"{problem}: {error.problem}", remedy=remedy) from None

    if answer.code:
        # Helm prints why a repository is unreachable to the standard output.
        message = _without_credentials(f"{answer.stdout} {answer.stderr}", sources)
        raise ProgramFailed(f"{problem}: {message[-_LONGEST_MESSAGE:]}", remedy=remedy)


def _check_url(source: str) -> None:
    """Rejects a URL that Helm cannot parse, because Helm's message would quote a part of the password."""
    try:
        urlsplit(source).port  # noqa: B018 - validates the port
    except ValueError:
        remedy = "write SCHEME://HOST[:PORT]/PATH, and percent-encode the special characters of a password"
        without_secrets = _USER.sub("", source).partition("?")[0]
        raise UsageError("the URL is invalid", value=without_secrets, remedy=remedy) from None


def _without_credentials(message: str, sources: Sequence[str]) -> str:
    redactor = Redactor()
    for source in sources:
        redactor.add(urlsplit(source).query)
        for user in _USER.findall(source):
            message = message.replace(user, "")
            redactor.add(user.removesuffix("@").rpartition(":")[2])

    # Helm also names URLs from its own configuration and from redirects.
    message = _URL.sub(lambda match: public(match[0]), message)
    return " ".join(redactor.text(message).split())
