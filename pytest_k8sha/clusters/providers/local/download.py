"""Downloads of the official releases: checksummed, resumed when they were cut, moved into place in one step.

``K8SHA_MIRROR`` names a base URL for sites without internet access. Below it lie the same paths as on the original
hosts, after the host's name: ``MIRROR/dl.k8s.io/release/v1.36.3/bin/linux/amd64/kube-apiserver``. Beside each file lies
one with its SHA-256, called as the publisher does: ``….sha256``, for etcd ``SHA256SUMS``. KWOK publishes none, so its
checksums are pinned here; a mirror may override them with a file ``….sha256``.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import platform
import re
import shutil
import sys
import tarfile
import zipfile
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local.progress import ProgressReporter
from pytest_k8sha.core import files, wait
from pytest_k8sha.core.errors import ChecksumMismatch, EnvironmentFailure
from pytest_k8sha.core.network import http_request

if TYPE_CHECKING:
    import urllib3

    from pytest_k8sha.clusters.providers.base import Progress

_TIMEOUT = 15.0
_FIRST_ANSWER = 10.0
"""Seconds for a small file. This first request to a host tests connectivity: if DNS fails or packets are dropped, the
system's own timeouts are too long."""
_RETRY_FOR = 60.0
_RETRY_AFTER = 0.5
_BUSY = {HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS}
_BLOCK = 1 << 20
_SHA256 = re.compile(r"\b[0-9a-f]{64}\b")
_DESCRIPTIONS = "https://api.github.com/repos"
# The bytes that must stay free after a download.
_SPARE = 64 * 1024 * 1024
_KWOK_SHA256 = {
    ("0.7.0", "linux", "amd64"): "56ca852c4aa5851b44e99019214942ec55c6b6c25cbf85bea91019c1931b3415",
    ("0.7.0", "linux", "arm64"): "d66e9a2532ecfecff83de0f68ee1973a941b9c145ca246340cf9e8de8aeca033",
    (
        "0.8.0",
        "darwin",
        "amd64",
    ): "6141864e82cb1085734cafecf0fc604f5b630fc172e0c4cf01ec38a005556240",
    (
        "0.8.0",
        "darwin",
        "arm64",
    ): "69a064ec98d37844d9d742b5b28ff57825659a983ccc3e208daa6948b94d64ba",
}
"""GitHub's API has no digests for files uploaded before June 2025, and limits anonymous clients to 60 requests an hour.
The values of 0.7.0 are those of the AUR package kwok-bin; those of 0.8.0 are GitHub's digests, as other projects pin
them."""


class Unreachable(EnvironmentFailure):
    """The file does not exist or the server does not respond, so the next source is tried."""

    is_file_missing = False
    """Whether the server responded, but not with the file."""


class _Cut(EnvironmentFailure):
    """The connection broke, or the server is busy; the download can be resumed."""

    retryable = True
    retry_after: float | None = None


@dataclass(frozen=True)
class Release:
    """One published file. ``sums`` has its checksum: alone, in a list, or in GitHub's description of a release.
    ``member``: the program's name inside it, when it is an archive. ``sha256``: a pinned checksum, used when ``sums``
    is empty or does not exist."""

    url: str
    sums: str
    member: str = ""
    sha256: str = ""

    def at(self, mirror: str | None) -> Release:
        """The same file on a mirror."""
        if not mirror:
            return self
        base = mirror.rstrip("/")
        sums = (
            f"{self.url}.sha256"
            if not self.sums or self.sums.startswith(_DESCRIPTIONS)
            else self.sums
        )
        return replace(
            self, url=self.url.replace("https:/", base), sums=sums.replace("https:/", base)
        )


def release_of(name: str, version: str) -> Release | None:
    """Where a program is published for this platform; None where it is not."""
    system, machine = _platform()
    if name.startswith("kube"):
        if system != "linux" and name != "kubectl":
            return None  # the servers are published for Linux alone
        url = f"https://dl.k8s.io/release/v{version}/bin/{system}/{machine}/{name}"
        return Release(url, f"{url}.sha256")

    base = "https://github.com"
    if name in {"etcd", "etcdctl", "etcdutl"} and system in {"linux", "darwin"}:
        folder = f"{base}/etcd-io/etcd/releases/download/v{version}"
        stem = f"etcd-v{version}-{system}-{machine}"
        archive = f"{stem}.tar.gz" if system == "linux" else f"{stem}.zip"
        return Release(f"{folder}/{archive}", f"{folder}/SHA256SUMS", f"{stem}/{name}")

    if name == "kwok":
        url = f"{base}/kubernetes-sigs/kwok/releases/download/v{version}/kwok-{system}-{machine}"
        pinned = _KWOK_SHA256.get((version, system, machine))
        if pinned:
            return Release(url, "", sha256=pinned)
        return Release(url, f"{_DESCRIPTIONS}/kubernetes-sigs/kwok/releases/tags/v{version}")
    return None


def newest_patch(version: str, mirror: str | None) -> str:
    """Returns the newest release of Kubernetes with the minor version of ``version``. Raises like `_text`."""
    minor = version.rpartition(".")[0]
    url = Release(f"https://dl.k8s.io/release/stable-{minor}.txt", "").at(mirror).url
    match = re.fullmatch(rf"v({re.escape(minor)}\.[0-9]+)", _text(url).strip())
    if not match:
        raise Unreachable(f"{url} does not name a release of Kubernetes {minor}")
    return match[1]


def fetch(release: Release, target: Path, progress: Progress) -> None:
    """Downloads the binary to ``target`` and makes it executable. It resumes an interrupted download, so calls for one
    target must not overlap.

    Raises `Unreachable` if it is unavailable, `ChecksumMismatch` if it differs from the published file, and
    `EnvironmentFailure` if the disk is too full.
    """
    target.parent.mkdir(parents=True, exist_ok=True)
    published = _checksum(release)
    part = target.with_name(f"{target.name}.{published[:12]}.part")
    progress(f"downloading {release.url}")
    get = partial(_get, release.url, part, ProgressReporter(progress, target.name), progress)
    wait.eventually(
        get, what=f"the download of {release.url}", timeout=_RETRY_FOR, interval=_RETRY_AFTER
    )
    with part.open("rb") as file:
        actual = hashlib.file_digest(file, "sha256").hexdigest()

    if actual != published:
        part.unlink()
        problem = (
            f"{release.url} has the SHA-256 {actual}, and {published} was published; it was removed"
        )
        remedy = "try again; if the problem persists, ask the administrator of the mirror or proxy"
        raise ChecksumMismatch(problem, remedy=remedy)
    if release.member:
        _unpack(part, release.member)

    part.chmod(0o755)
    part.replace(target)


def _checksum(release: Release) -> str:
    """Returns the SHA-256 that is published or pinned for a file. Raises `Unreachable`."""
    if not release.sums:
        _text(release.url, 1)  # fails quickly if the host is unreachable
        return release.sha256

    try:
        text = _text(release.sums)
    except Unreachable as error:
        if release.sha256 and error.is_file_missing:
            return release.sha256
        raise

    name = release.url.rpartition("/")[2]
    lines = text.strip().splitlines()
    # A list such as SHA256SUMS has one line for each file.
    if len(lines) > 1:
        lines = [line for line in lines if line.rstrip().endswith(name)]
    # GitHub's description of a release.
    if text.startswith("{"):
        try:
            assets = json.loads(text).get("assets") or []
        except ValueError as error:
            raise Unreachable(f"{release.sums} is not JSON ({error})") from error
        lines = [str(asset.get("digest")) for asset in assets if asset.get("name") == name]

    match = _SHA256.search(lines[0]) if lines else None
    if not match:
        raise Unreachable(f"{release.sums} has no SHA-256 of {name}")
    return match[0]


def _text(url: str, size: int = _BLOCK) -> str:
    """Reads a small file, and tries again while the server is busy. Raises `Unreachable` and `WaitTimeout`."""
    return wait.eventually(
        partial(_read, url, size),
        what=f"the download of {url}",
        timeout=_RETRY_FOR,
        interval=_RETRY_AFTER,
        accept=lambda _: True,
    )


def _read(url: str, size: int) -> str:
    if not url.startswith(("https://", "http://")):
        remedy = "write K8SHA_MIRROR as https://HOST/PATH"
        raise EnvironmentFailure("this is not a valid download URL", value=url, remedy=remedy)

    try:
        reply = http_request.ask(
            "GET", url, timeout=_FIRST_ANSWER, use_proxy=True, follow_redirects=True, max_bytes=size
        )
    except OSError as error:
        raise Unreachable(f"{url} cannot be read ({error})") from error

    _require_success(url, reply.status, reply.headers)
    return reply.text


def _get(url: str, part: Path, pace: ProgressReporter, progress: Progress) -> bool:
    """Fetches what ``part`` lacks. Raises `_Cut` when the connection broke before the end."""
    offset = part.stat().st_size if part.exists() else 0
    headers = {"Range": f"bytes={offset}-"} if offset else {}
    has_responded = False
    try:
        with http_request.stream(
            "GET", url, timeout=_TIMEOUT, headers=headers, use_proxy=True, follow_redirects=True
        ) as response:
            has_responded = True
            if response.status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
                return True  # all of it is there; the checksum will tell
            _require_success(url, response.status, response.headers)

            is_resumed = response.status == HTTPStatus.PARTIAL_CONTENT
            if is_resumed:
                progress(f"resumed after {offset >> 20} MiB")
            _save(response, part, offset if is_resumed else 0, pace)
    except OSError as error:
        if has_responded or isinstance(error, ConnectionResetError | TimeoutError):
            raise _Cut(f"the download of {url} was interrupted ({error})") from error
        raise Unreachable(f"{url} cannot be reached ({error})") from error
    return True


def _save(
    response: urllib3.BaseHTTPResponse, part: Path, offset: int, pace: ProgressReporter
) -> None:
    """Writes the body to ``part``, after the first ``offset`` bytes."""
    expected = response.length_remaining or 0
    _check_room(part, expected)

    with part.open("ab" if offset else "wb") as file:
        while block := response.read1(_BLOCK):
            file.write(block)
            if expected:
                pace.reaches(file.tell() >> 20, offset + expected >> 20, "MiB", before=offset >> 20)


def _require_success(url: str, status: int, headers: Mapping[str, str]) -> None:
    """Raises `_Cut` for a status after which the same request may succeed, and `Unreachable` for any other failure."""
    if status < HTTPStatus.MULTIPLE_CHOICES:
        return

    if status in _BUSY or status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        temporary = _Cut(f"{url} returned HTTP {status}")
        seconds = headers.get("retry-after", "")
        if seconds.isdecimal():
            temporary.retry_after = float(seconds)
        raise temporary

    missing = Unreachable(f"{url} cannot be read (HTTP {status})")
    missing.is_file_missing = True
    raise missing


def _check_room(path: Path, size: int) -> None:
    free = shutil.disk_usage(path.parent).free
    if free < size + _SPARE:
        problem = f"{path.parent} has {free >> 20} MiB free, and {path.name} needs {(size + _SPARE) >> 20}"
        raise EnvironmentFailure(
            problem, remedy="free up disk space, or set K8SHA_CACHE to another folder"
        )


def _unpack(archive: Path, member: str) -> None:
    """Replaces the archive by the one file that is wanted of it."""
    with contextlib.ExitStack() as opened:
        inner = opened.enter_context(files.replacing(archive))
        try:
            if tarfile.is_tarfile(archive):
                source = opened.enter_context(tarfile.open(archive)).extractfile(member)
            else:
                source = opened.enter_context(zipfile.ZipFile(archive)).open(member)
        except KeyError:
            source = None

        if source is None:
            raise EnvironmentFailure(f"{archive.name} has no {member}")

        with source, inner.open("wb") as file:
            shutil.copyfileobj(source, file, _BLOCK)


def _platform() -> tuple[str, str]:
    machine = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
    return sys.platform, machine
