"""Downloads are verified, resumed and cached. The tests use an HTTP server on this machine."""

from __future__ import annotations

import hashlib
import io
import json
import os
import sys
import zipfile
from concurrent.futures import ThreadPoolExecutor

import pytest

from pytest_k8sha.clusters.providers.local import build, download
from pytest_k8sha.clusters.providers.local.commands import PROGRAMS
from pytest_k8sha.clusters.providers.local.components import NODES, STORE
from pytest_k8sha.clusters.providers.local.download import Release, Unreachable, fetch, release_of
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.errors import ChecksumMismatch, EnvironmentFailure, WaitTimeout
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from tests.beside import served, unreachable_url
from tests.mirror import Files, archive, publish, publish_all

PROGRAM = b"#!/bin/sh\necho Kubernetes v1.36.3\n" + b"#" * 300_000
CHECKSUM = hashlib.sha256(PROGRAM).hexdigest()
WRONG_CHECKSUM = "0" * 64


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setattr(download, "_RETRY_AFTER", 0.01)
    with served(Files()) as files:
        yield files


@pytest.fixture
def release(server):
    return publish(server, "tool", PROGRAM)


@pytest.fixture
def destination(tmp_path):
    return tmp_path / "bin" / "tool"


def use_platform(monkeypatch, system, architecture):
    monkeypatch.setattr(download, "_platform", lambda: (system, architecture))


def requested_ranges(server):
    return [byte_range for path, byte_range in server.asked if path == "/tool"]


def checksum_line(name, content):
    return f"{hashlib.sha256(content).hexdigest()}  {name}\n".encode()


class TestDownload:
    def test_leaves_only_the_executable(self, release, destination):
        fetch(release, destination, print)

        assert destination.read_bytes() == PROGRAM
        assert destination.stat().st_mode & 0o111
        assert list(destination.parent.iterdir()) == [destination]

    def test_is_announced(self, release, destination):
        messages = []

        fetch(release, destination, messages.append)

        assert messages[0].startswith("downloading http://")

    @pytest.mark.parametrize("status", [408, 429, 502])
    @pytest.mark.parametrize("path", ["/tool", "/tool.sha256"])
    def test_a_temporary_error_is_retried(self, server, release, destination, path, status):
        server.errors[path] = [status, status]

        fetch(release, destination, print)

        assert destination.read_bytes() == PROGRAM

    def test_a_forbidden_request_is_not_retried(self, server, release, destination):
        server.errors["/tool.sha256"] = [403]

        with pytest.raises(Unreachable):
            fetch(release, destination, print)

        assert len(server.asked) == 1

    def test_a_missing_file_is_unreachable(self, server, destination):
        with pytest.raises(Unreachable, match="404"):
            fetch(Release(f"{server.url}/x", f"{server.url}/x.sha256"), destination, print)

    def test_a_closed_port_is_unreachable(self, destination):
        with unreachable_url() as url, pytest.raises(Unreachable, match="cannot be read"):
            fetch(Release(f"{url}/x", f"{url}/x.sha256"), destination, print)

    def test_a_mirror_without_a_scheme_is_rejected(self, destination):
        release = Release("https://dl.k8s.io/x", "https://dl.k8s.io/x.sha256").at("mirror.example")

        with pytest.raises(EnvironmentFailure, match="K8SHA_MIRROR"):
            fetch(release, destination, print)

    def test_needs_enough_free_disk_space(self, release, destination, monkeypatch):
        monkeypatch.setattr(download, "_SPARE", 1 << 60)

        with pytest.raises(EnvironmentFailure, match="MiB free"):
            fetch(release, destination, print)


class TestInterruptedDownload:
    def test_is_resumed(self, server, release, destination):
        server.cuts = 2  # each of these responses ends halfway
        first_cut = len(PROGRAM) // 2
        second_cut = first_cut + (len(PROGRAM) - first_cut) // 2
        messages = []

        fetch(release, destination, messages.append)

        assert destination.read_bytes() == PROGRAM
        assert requested_ranges(server) == ["", f"bytes={first_cut}-", f"bytes={second_cut}-"]
        assert any("resumed" in message for message in messages)

    def test_is_resumed_by_a_later_run(self, server, release, destination):
        destination.parent.mkdir()
        destination.with_name(f"tool.{CHECKSUM[:12]}.part").write_bytes(PROGRAM[:1000])

        fetch(release, destination, print)

        assert destination.read_bytes() == PROGRAM
        assert requested_ranges(server) == ["bytes=1000-"]

    def test_restarts_if_the_server_does_not_support_ranges(self, server, release, destination):
        server.cuts = 1
        server.ranges = False

        fetch(release, destination, print)

        assert destination.read_bytes() == PROGRAM

    @pytest.mark.usefixtures("fake_clock")
    def test_times_out_if_it_never_completes(self, server, release, destination, monkeypatch):
        monkeypatch.setattr(download, "_RETRY_FOR", 0.2)
        server.cuts = 1000
        server.ranges = False

        with pytest.raises(WaitTimeout, match="was interrupted"):
            fetch(release, destination, print)

        assert not destination.exists()


def github_release(server, digest):
    assets = [
        {"name": "kwok-linux-arm64", "digest": f"sha256:{WRONG_CHECKSUM}"},
        {"name": "kwok-linux-amd64", "digest": digest},
    ]
    server.files["/kwok-linux-amd64"] = PROGRAM
    server.files["/tags/v1"] = json.dumps({"assets": assets}).encode()
    return Release(f"{server.url}/kwok-linux-amd64", f"{server.url}/tags/v1")


class TestChecksums:
    @pytest.fixture(params=["publisher", "mirror without a checksum file"])
    def pinned_release(self, server, request):
        checksum_url = "" if request.param == "publisher" else f"{server.url}/kwok.sha256"
        return Release(f"{server.url}/kwok", checksum_url, sha256=CHECKSUM)

    def test_a_mismatch_removes_the_file_and_reports_both_checksums(self, server, destination):
        release = publish(server, "tool", PROGRAM, digest=WRONG_CHECKSUM)

        with pytest.raises(ChecksumMismatch) as caught:
            fetch(release, destination, print)

        assert WRONG_CHECKSUM in str(caught.value)
        assert CHECKSUM in str(caught.value)
        assert list(destination.parent.iterdir()) == []

    def test_the_digest_of_a_github_asset_is_accepted(self, server, destination):
        fetch(github_release(server, f"sha256:{CHECKSUM}"), destination, print)

        assert destination.read_bytes() == PROGRAM

    def test_a_github_asset_without_a_digest_is_rejected(self, server, destination):
        with pytest.raises(Unreachable, match="no SHA-256"):
            fetch(github_release(server, digest=None), destination, print)

    def test_a_pinned_checksum_needs_no_checksum_file(self, server, pinned_release, destination):
        server.files["/kwok"] = PROGRAM

        fetch(pinned_release, destination, print)

        assert destination.read_bytes() == PROGRAM

    def test_a_pinned_checksum_rejects_a_changed_file(self, server, pinned_release, destination):
        server.files["/kwok"] = PROGRAM + b"x"

        with pytest.raises(ChecksumMismatch):
            fetch(pinned_release, destination, print)

        assert list(destination.parent.iterdir()) == []


ETCD_FOLDER = "/github.com/etcd-io/etcd/releases/download/v3.6.16"
ETCD_ZIP = "etcd-v3.6.16-darwin-arm64.zip"
OTHER_CHECKSUMS = checksum_line(f"{ETCD_ZIP}.sig", b"1") + checksum_line(
    "etcd-v3.6.16-linux-arm64.tar.gz", b"2"
)


class TestArchives:
    @pytest.fixture
    def macos_release(self, server, monkeypatch):
        use_platform(monkeypatch, "darwin", "arm64")
        buffer = io.BytesIO()
        with zipfile.ZipFile(buffer, "w") as file:
            file.writestr("etcd-v3.6.16-darwin-arm64/etcdutl", PROGRAM)

        checksums = OTHER_CHECKSUMS + checksum_line(ETCD_ZIP, buffer.getvalue())
        server.files[f"{ETCD_FOLDER}/{ETCD_ZIP}"] = buffer.getvalue()
        server.files[f"{ETCD_FOLDER}/SHA256SUMS"] = checksums
        return release_of("etcdutl", "3.6.16").at(server.url)

    def test_only_the_program_is_kept_from_a_tarball(self, server, destination):
        tarball = archive("etcd-v1/etcd", PROGRAM)
        server.files["/etcd.tar.gz"] = tarball
        server.files["/SHA256SUMS"] = OTHER_CHECKSUMS + checksum_line("etcd.tar.gz", tarball)
        release = Release(f"{server.url}/etcd.tar.gz", f"{server.url}/SHA256SUMS", "etcd-v1/etcd")

        fetch(release, destination, print)

        assert destination.read_bytes() == PROGRAM
        assert list(destination.parent.iterdir()) == [destination]

    def test_etcd_for_macos_is_extracted_from_a_zip_file(self, macos_release, destination):
        fetch(macos_release, destination, print)

        assert destination.read_bytes() == PROGRAM

    def test_checksums_of_similarly_named_files_are_ignored(
        self, server, macos_release, destination
    ):
        server.files[f"{ETCD_FOLDER}/SHA256SUMS"] = OTHER_CHECKSUMS

        with pytest.raises(Unreachable, match="no SHA-256"):
            fetch(macos_release, destination, print)


KWOK_VERSIONS = {"linux": "0.7.0", "darwin": "0.8.0"}


class TestReleaseUrls:
    @pytest.mark.parametrize("name", ["kube-apiserver", "etcd", "kwok"])
    def test_contain_the_version_and_architecture(self, monkeypatch, name):
        use_platform(monkeypatch, "linux", "arm64")

        url = release_of(name, "1.2.3").url

        assert "1.2.3" in url
        assert "arm64" in url

    @pytest.mark.parametrize("name", ["kube-apiserver", "etcd", "kwok"])
    def test_on_a_mirror_the_checksum_is_in_the_same_folder(self, monkeypatch, name):
        use_platform(monkeypatch, "linux", "amd64")

        mirrored = release_of(name, "1.2.3").at("https://mirror.example/k8s/")

        assert mirrored.url.startswith("https://mirror.example/k8s/")
        assert mirrored.sums.rpartition("/")[0] == mirrored.url.rpartition("/")[0]

    def test_there_is_no_api_server_for_macos(self, monkeypatch):
        use_platform(monkeypatch, "darwin", "arm64")

        assert release_of("kube-apiserver", "1.36.3") is None

    @pytest.mark.parametrize("system", KWOK_VERSIONS)
    @pytest.mark.parametrize("architecture", ["amd64", "arm64"])
    def test_kwok_has_a_pinned_checksum(self, monkeypatch, system, architecture):
        use_platform(monkeypatch, system, architecture)

        release = release_of("kwok", KWOK_VERSIONS[system])

        assert len(release.sha256) == 64
        assert release.sums == ""

    def test_this_platform_uses_the_pinned_version_of_kwok(self):
        assert KWOK_VERSIONS[sys.platform] == NODES.version


VERSIONS = dict.fromkeys(PROGRAMS, "1.36.3") | {"etcd": STORE.version, "kwok": NODES.version}
GET_ALL_IN_EIGHT_THREADS = """
from concurrent.futures import ThreadPoolExecutor
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.settings import Settings
settings = Settings.from_environment()
with ThreadPoolExecutor(8) as pool:
    for future in [pool.submit(Finder(settings, "1.36.3", progress=print).all) for _ in range(8)]:
        print("got", *sorted({program.version for program in future.result().values()}))
"""


def get_scheduler(settings):
    return Finder(settings, "1.36.3", progress=print).get("kube-scheduler")


def downloaded_programs(server):
    return [path for path, _ in server.asked if not path.endswith(("sha256", "SHA256SUMS"))]


class TestCache:
    @pytest.fixture
    def settings(self, server, tmp_path, monkeypatch):
        """The mirror is the only source of kube-scheduler."""
        monkeypatch.setenv("PATH", str(tmp_path / "none"))
        monkeypatch.setattr(build, "go", lambda: None)
        use_platform(monkeypatch, "linux", "amd64")

        official = release_of("kube-scheduler", "1.36.3")
        publish(server, official.url.removeprefix("https://"), PROGRAM)
        return Settings(cache=tmp_path / "cache", state=tmp_path / "state", mirror=f"{server.url}/")

    def test_the_second_request_uses_the_cache(self, settings):
        first = get_scheduler(settings)
        second = get_scheduler(settings)

        assert first.source == "mirror"
        assert first.version == "1.36.3"
        assert second.source == "cache"
        assert second.path == first.path

    def test_concurrent_threads_download_a_program_once(self, server, settings):
        with ThreadPoolExecutor(4) as pool:
            sources = [program.source for program in pool.map(get_scheduler, [settings] * 4)]

        assert sorted(sources) == ["cache", "cache", "cache", "mirror"]
        assert len(downloaded_programs(server)) == 1

    @pytest.mark.skipif(sys.platform != "linux", reason="the servers are published only for Linux")
    def test_concurrent_processes_download_each_program_once(self, server, tmp_path):
        scripts = {
            name: f"#!/bin/sh\necho v{version}\n".encode() for name, version in VERSIONS.items()
        }
        publish_all(server, scripts)
        env = {
            **os.environ,
            "PATH": str(tmp_path / "none"),
            "K8SHA_CACHE": str(tmp_path / "cache"),
            "K8SHA_MIRROR": server.url,
        }
        command = [sys.executable, "-c", GET_ALL_IN_EIGHT_THREADS]
        logs = [tmp_path / f"{number}.log" for number in range(3)]

        children = [processes.start(command, env=env, log=log) for log in logs]
        exit_codes = [child.wait(60) for child in children]

        output = "".join(log.read_text() for log in logs)
        results = [line for line in output.splitlines() if line.startswith("got")]
        downloads = downloaded_programs(server)
        assert exit_codes == [0, 0, 0], output
        assert results == [f"got {NODES.version} 1.36.3 3.6.16"] * 24
        assert len(downloads) == len(set(downloads)) == 5
