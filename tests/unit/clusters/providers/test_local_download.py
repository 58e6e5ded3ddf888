"""Downloads are what was published, or an error; a cut one is resumed. Against a real server on this machine."""

from __future__ import annotations

import hashlib
import io
import json
import os
import sys
import threading
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from pytest_k8sha.clusters.providers.local import build, download
from pytest_k8sha.clusters.providers.local.commands import PROGRAMS
from pytest_k8sha.clusters.providers.local.download import Release, Unreachable, fetch, release_of
from pytest_k8sha.clusters.providers.local.programs import ETCD_VERSION, KWOK_VERSION, Finder
from pytest_k8sha.core.errors import ChecksumMismatch, EnvironmentFailure, WaitTimeout
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from tests.beside import served
from tests.mirror import Files, archive, publish, publish_all

BODY = b"#!/bin/sh\necho Kubernetes v1.36.3\n" + b"#" * 300_000


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[Files]:
    monkeypatch.setattr(download, "_RETRY_AFTER", 0.01)
    with served(Files()) as files:
        yield files


def test_a_download(server: Files, tmp_path: Path) -> None:
    """The file arrives whole and executable, nothing else is left, and it was announced."""
    said: list[str] = []
    fetch(publish(server, "tool", BODY), tmp_path / "bin" / "tool", said.append)
    assert (tmp_path / "bin" / "tool").read_bytes() == BODY
    assert (tmp_path / "bin" / "tool").stat().st_mode & 0o111
    assert [path.name for path in (tmp_path / "bin").iterdir()] == ["tool"]
    assert said[0].startswith("downloading http://")


def test_a_wrong_checksum(server: Files, tmp_path: Path) -> None:
    """What is not what was published is removed, and both checksums are told."""
    release = publish(server, "tool", BODY, digest="0" * 64)
    with pytest.raises(ChecksumMismatch, match="0" * 64) as caught:
        fetch(release, tmp_path / "tool", print)
    assert hashlib.sha256(BODY).hexdigest() in str(caught.value)
    assert list(tmp_path.iterdir()) == []


def test_a_cut_download_is_resumed(server: Files, tmp_path: Path) -> None:
    """After a break only the rest is asked for."""
    server.cuts = 2
    said: list[str] = []
    fetch(publish(server, "tool", BODY), tmp_path / "tool", said.append)
    assert (tmp_path / "tool").read_bytes() == BODY
    ranges = [wanted for path, wanted in server.asked if path == "/tool"]
    assert ranges == [
        "",
        f"bytes={len(BODY) // 2}-",
        f"bytes={len(BODY) // 2 + (len(BODY) - len(BODY) // 2) // 2}-",
    ]
    assert any("resumed" in text for text in said)


@pytest.mark.parametrize("status", [408, 429, 502])
@pytest.mark.parametrize("path", ["/tool", "/tool.sha256"])
def test_a_busy_server_is_asked_again(server, tmp_path, path, status):
    server.errors[path] = [status, status]

    fetch(publish(server, "tool", BODY), tmp_path / "tool", print)

    assert (tmp_path / "tool").read_bytes() == BODY


def test_a_server_that_refuses_is_asked_once(server, tmp_path):
    server.errors["/tool.sha256"] = [403]

    with pytest.raises(Unreachable):
        fetch(publish(server, "tool", BODY), tmp_path / "tool", print)

    assert len(server.asked) == 1


def test_a_server_without_ranges(server: Files, tmp_path: Path) -> None:
    """Where the server cannot resume, the download starts again and is right all the same."""
    server.cuts, server.ranges = 1, False
    fetch(publish(server, "tool", BODY), tmp_path / "tool", print)
    assert (tmp_path / "tool").read_bytes() == BODY


@pytest.mark.usefixtures("fake_clock")
def test_a_download_that_never_ends(
    server: Files, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A body that is always cut short is an error that says so, and never a program."""
    monkeypatch.setattr(download, "_RETRY_FOR", 0.2)
    server.cuts, server.ranges = 1000, False
    with pytest.raises(WaitTimeout, match="was interrupted"):
        fetch(publish(server, "tool", BODY), tmp_path / "tool", print)
    assert not (tmp_path / "tool").exists()


def test_the_rest_of_an_earlier_run(server: Files, tmp_path: Path) -> None:
    """What an interrupted run left is used, but only for the very same file."""
    release = publish(server, "tool", BODY)
    digest = hashlib.sha256(BODY).hexdigest()[:12]
    (tmp_path / f"tool.{digest}.part").write_bytes(BODY[:1000])
    fetch(release, tmp_path / "tool", print)
    assert (tmp_path / "tool").read_bytes() == BODY
    assert ("/tool", "bytes=1000-") in server.asked


def test_an_archive(server: Files, tmp_path: Path) -> None:
    """Of etcd's archive only the program is kept; its checksum is found in a list of several."""
    body = archive("etcd-v1/etcd", BODY)
    server.files["/etcd.tar.gz"] = body
    lines = f"{'1' * 64}  other.tar.gz\n{hashlib.sha256(body).hexdigest()}  etcd.tar.gz\n"
    server.files["/SHA256SUMS"] = lines.encode()
    release = Release(f"{server.url}/etcd.tar.gz", f"{server.url}/SHA256SUMS", "etcd-v1/etcd")
    fetch(release, tmp_path / "etcd", print)
    assert (tmp_path / "etcd").read_bytes() == BODY
    assert [path.name for path in tmp_path.iterdir()] == ["etcd"]


def test_a_checksum_from_the_description_of_a_release(server: Files, tmp_path: Path) -> None:
    """Where the publisher has no file of checksums, GitHub's own digest of the asset counts."""
    server.files["/kwok-linux-amd64"] = BODY
    assets = [
        {"name": "kwok-linux-arm64", "digest": f"sha256:{'2' * 64}"},
        {"name": "kwok-linux-amd64", "digest": f"sha256:{hashlib.sha256(BODY).hexdigest()}"},
    ]
    server.files["/tags/v1"] = json.dumps({"assets": assets}).encode()
    fetch(
        Release(f"{server.url}/kwok-linux-amd64", f"{server.url}/tags/v1"), tmp_path / "kwok", print
    )
    assert (tmp_path / "kwok").read_bytes() == BODY
    server.files["/tags/v1"] = json.dumps(
        {"assets": [{"name": "kwok-linux-amd64", "digest": None}]}
    ).encode()
    with pytest.raises(Unreachable, match="no SHA-256"):
        fetch(
            Release(f"{server.url}/kwok-linux-amd64", f"{server.url}/tags/v1"),
            tmp_path / "kwok",
            print,
        )


def test_every_checksum_on_a_mirror(monkeypatch: pytest.MonkeyPatch) -> None:
    """A mirror holds plain files, so every checksum there is a file beside the program."""
    monkeypatch.setattr(download, "_platform", lambda: ("linux", "amd64"))
    for name in ("kube-apiserver", "etcd", "kwok"):
        release = release_of(name, "1.2.3")
        assert release is not None
        mirrored = release.at("https://mirror.example/k8s/")
        assert mirrored.url.startswith("https://mirror.example/k8s/")
        assert mirrored.sums.rpartition("/")[0] == mirrored.url.rpartition("/")[0]


def test_what_is_not_there(server: Files, tmp_path: Path) -> None:
    """A missing file and a missing server are the same kind of error: try the next way."""
    with pytest.raises(Unreachable, match="404"):
        fetch(Release(f"{server.url}/x", f"{server.url}/x.sha256"), tmp_path / "x", print)
    with pytest.raises(Unreachable, match="cannot be read"):
        fetch(Release("http://127.0.0.1:9/x", "http://127.0.0.1:9/x.sha256"), tmp_path / "x", print)


def test_a_mirror_that_is_no_address(tmp_path: Path) -> None:
    """A wrong K8SHA_MIRROR is named with how to write it."""
    release = Release("https://dl.k8s.io/x", "https://dl.k8s.io/x.sha256").at("mirror.example")
    with pytest.raises(EnvironmentFailure, match="K8SHA_MIRROR"):
        fetch(release, tmp_path / "x", print)


def test_no_room(server: Files, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A full disk is noticed before it is filled."""
    monkeypatch.setattr(download, "_SPARE", 1 << 60)
    with pytest.raises(EnvironmentFailure, match="MiB free"):
        fetch(publish(server, "tool", BODY), tmp_path / "tool", print)


def test_a_mirror_feeds_the_cache(
    server: Files, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With K8SHA_MIRROR a program comes from there once, and from the cache afterwards."""
    monkeypatch.setenv("PATH", str(tmp_path / "none"))
    monkeypatch.setattr(build, "go", lambda: None)
    monkeypatch.setattr(download, "_platform", lambda: ("linux", "amd64"))
    release = release_of("kube-scheduler", "1.36.3")
    assert release is not None
    publish(server, release.url.removeprefix("https://"), BODY)
    settings = Settings(cache=tmp_path / "cache", state=tmp_path / "state", mirror=f"{server.url}/")
    first = Finder(settings, "1.36.3", progress=print).get("kube-scheduler")
    second = Finder(settings, "1.36.3", progress=print).get("kube-scheduler")
    assert (first.source, second.source) == ("mirror", "cache")
    assert first.path == second.path
    assert first.version == "1.36.3"


def test_two_at_once(server: Files, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Several runs that need the same program get it once, and all get the right one."""
    monkeypatch.setenv("PATH", str(tmp_path / "none"))
    monkeypatch.setattr(download, "_platform", lambda: ("linux", "amd64"))
    release = release_of("kube-scheduler", "1.36.3")
    assert release is not None
    publish(server, release.url.removeprefix("https://"), BODY)
    settings = Settings(cache=tmp_path / "cache", state=tmp_path / "state", mirror=server.url)
    found: list[str] = []

    def get() -> None:
        found.append(Finder(settings, "1.36.3", progress=print).get("kube-scheduler").source)

    threads = [threading.Thread(target=get) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(found) == ["cache", "cache", "cache", "mirror"]
    assert sum(path.endswith("kube-scheduler") for path, _ in server.asked) == 1


VERSIONS = dict.fromkeys(PROGRAMS, "1.36.3") | {"etcd": ETCD_VERSION, "kwok": KWOK_VERSION}
GETS_ALL = """
from concurrent.futures import ThreadPoolExecutor
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.settings import Settings
settings = Settings.from_environment()
with ThreadPoolExecutor(8) as pool:
    for found in [pool.submit(Finder(settings, "1.36.3", progress=print).all) for _ in range(8)]:
        print("got", *sorted({program.version for program in found.result().values()}))
"""


@pytest.mark.skipif(
    not sys.platform.startswith("linux"), reason="the servers are published for Linux alone"
)
def test_threads_and_processes_on_an_empty_cache(server: Files, tmp_path: Path) -> None:
    """Three processes of eight threads each begin on an empty cache: every thread gets every program, and each program
    is downloaded once."""
    scripts = {name: f"#!/bin/sh\necho v{version}\n".encode() for name, version in VERSIONS.items()}
    publish_all(server, scripts)
    env = {
        "PATH": str(tmp_path / "none"),
        "K8SHA_CACHE": str(tmp_path / "cache"),
        "K8SHA_MIRROR": server.url,
    }
    logs = [tmp_path / f"{number}.log" for number in range(3)]
    started = [
        processes.start([sys.executable, "-c", GETS_ALL], env={**os.environ, **env}, log=log)
        for log in logs
    ]
    assert [program.wait(60) for program in started] == [0, 0, 0], "".join(
        log.read_text() for log in logs
    )
    got = [line for log in logs for line in log.read_text().splitlines() if line.startswith("got")]
    assert got == [f"got {KWOK_VERSION} 1.36.3 3.6.16"] * 24
    downloads = [path for path, _ in server.asked if not path.endswith(("sha256", "SHA256SUMS"))]
    assert len(downloads) == len(set(downloads)) == 5


@pytest.mark.parametrize("name", ["kube-apiserver", "etcd", "kwok"])
def test_official_addresses(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """On Linux each program has an address of its publisher, with its version in it."""
    monkeypatch.setattr(download, "_platform", lambda: ("linux", "arm64"))
    release = release_of(name, "1.2.3")
    assert release is not None
    assert "1.2.3" in release.url
    assert "arm64" in release.url


def test_no_servers_for_macos(monkeypatch: pytest.MonkeyPatch) -> None:
    """Where nothing is published there is no address, and the next way is tried."""
    monkeypatch.setattr(download, "_platform", lambda: ("darwin", "arm64"))
    assert release_of("kube-apiserver", "1.36.3") is None


@pytest.mark.parametrize(("system", "version"), [("linux", "0.7.0"), ("darwin", "0.8.0")])
@pytest.mark.parametrize("machine", ["amd64", "arm64"])
def test_kwok_has_a_pinned_checksum(
    system: str, version: str, machine: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The version of KWOK that each platform downloads is verified without GitHub's API."""
    monkeypatch.setattr(download, "_platform", lambda: (system, machine))
    assert system != sys.platform or version == KWOK_VERSION
    release = release_of("kwok", version)
    assert release is not None
    assert (len(release.sha256), release.sums) == (64, "")


@pytest.mark.parametrize("mirrored", [False, True])
def test_a_pinned_checksum(server: Files, tmp_path: Path, mirrored: bool) -> None:
    """A pinned checksum is enough, also on a mirror that has no checksum file, and a changed file is refused."""
    sums = f"{server.url}/kwok.sha256" if mirrored else ""
    release = Release(f"{server.url}/kwok", sums, sha256=hashlib.sha256(BODY).hexdigest())
    server.files["/kwok"] = BODY + b"x"
    with pytest.raises(ChecksumMismatch):
        fetch(release, tmp_path / "kwok", print)
    server.files["/kwok"] = BODY
    fetch(release, tmp_path / "kwok", print)
    assert (tmp_path / "kwok").read_bytes() == BODY


def test_etcd_for_macos(server: Files, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """etcd publishes a ZIP file for macOS. Only the line of that file in SHA256SUMS counts."""
    monkeypatch.setattr(download, "_platform", lambda: ("darwin", "arm64"))
    official = release_of("etcdutl", "3.6.16")
    assert official is not None
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as file:
        file.writestr("etcd-v3.6.16-darwin-arm64/etcdutl", BODY)
    folder, name = (
        "/github.com/etcd-io/etcd/releases/download/v3.6.16",
        "etcd-v3.6.16-darwin-arm64.zip",
    )
    others = f"{'1' * 64}  {name}.sig\n{'2' * 64}  etcd-v3.6.16-linux-arm64.tar.gz\n"
    server.files |= {f"{folder}/{name}": packed.getvalue(), f"{folder}/SHA256SUMS": others.encode()}
    with pytest.raises(Unreachable, match="no SHA-256"):
        fetch(official.at(server.url), tmp_path / "etcdutl", print)
    server.files[f"{folder}/SHA256SUMS"] += (
        f"{hashlib.sha256(packed.getvalue()).hexdigest()}  {name}\n".encode()
    )
    fetch(official.at(server.url), tmp_path / "etcdutl", print)
    assert (tmp_path / "etcdutl").read_bytes() == BODY
