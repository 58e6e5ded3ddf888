"""Where the programs of a local cluster come from, and which version is chosen."""

from __future__ import annotations

import socket
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters.providers.local import build, download
from pytest_k8sha.clusters.providers.local.commands import (
    APISERVER,
    CONTROLLER_MANAGER,
    ETCD,
    KWOK,
    SCHEDULER,
)
from pytest_k8sha.clusters.providers.local.components import (
    KUBERNETES,
    STORE,
    STORE_TOOLS,
    server_gates,
)
from pytest_k8sha.clusters.providers.local.programs import EtcdTools, Finder
from pytest_k8sha.core.errors import ProgramUnavailable
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.settings import Settings
from tests.beside import unreachable_url

SERVERS = (APISERVER, CONTROLLER_MANAGER, SCHEDULER)
DEFAULT_VERSION = "1.36.3"

FAKE_CONDA = """
echo "$0 $@" >> {log}
while [ "$1" != -p ]; do shift; done
/bin/mkdir -p "$2/bin"
for name in {names}; do
  printf '#!/bin/sh\\necho %s v{version}\\n' $name > "$2/bin/$name"
  /bin/chmod 755 "$2/bin/$name"
done
"""
FAKE_PIXI = """
echo "$0 $@" >> {log}
/bin/mkdir -p {prefix}/bin
printf '#!/bin/sh\\necho etcd Version: 3.4.16\\n' > {prefix}/bin/etcd
/bin/chmod 755 {prefix}/bin/etcd
echo {prefix}
"""
FAKE_GO = """
case $1 in
get) echo "require $*" >> go.mod ;;
build) [ $2 = -v ] || exit 0  # the standard library
  grep -q etcdctl go.mod || exit 1
  while [ "$1" != -o ]; do shift; done; touch "$2/etcdctl" ;;
esac
"""


@pytest.fixture
def bin_dir(tmp_path, monkeypatch):
    """The only folder on PATH."""
    folder = tmp_path / "path"
    folder.mkdir()
    monkeypatch.setenv("PATH", str(folder))
    return folder


@pytest.fixture
def settings(tmp_path, bin_dir, monkeypatch):
    """A machine without any program, without Go, and with the official downloads disabled."""
    monkeypatch.setattr(build, "go", lambda: None)
    monkeypatch.setattr(download, "_platform", lambda: ("linux", "amd64"))
    return Settings(cache=tmp_path / "cache", state=tmp_path / "state", mirror="packages")


def write_script(path, body):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


def install(folder, names, version):
    """Creates programs that only print their version."""
    for name in names:
        write_script(folder / name, f"echo {name} v{version}")


def install_conda(folder, *, provides, name="conda"):
    """Creates a conda that installs this version of the servers. Returns the log of its calls."""
    log = folder / "conda.log"
    write_script(
        folder / name, FAKE_CONDA.format(log=log, names=" ".join(SERVERS), version=provides)
    )
    return log


def versions(programs):
    return {name: program.version for name, program in programs.items()}


class TestCondaForge:
    @pytest.fixture(autouse=True)
    def other_programs(self, bin_dir):
        install(bin_dir, [KWOK], "0.7.0")
        install(bin_dir, [ETCD], "3.5.16")

    @pytest.mark.parametrize("client", ["micromamba", "mamba", "conda"])
    def test_provides_the_missing_servers(self, settings, bin_dir, client):
        log = install_conda(bin_dir, provides="1.34.3", name=client)

        programs = Finder(settings, DEFAULT_VERSION).all()

        assert programs[SCHEDULER].source == "conda-forge"
        assert versions(programs) == {
            **dict.fromkeys(SERVERS, "1.34.3"),
            ETCD: "3.5.16",
            KWOK: "0.7.0",
        }
        assert f"/{client} create -y" in log.read_text()
        assert (
            "--override-channels -c conda-forge kubernetes-server>=1.34.0,<1.37" in log.read_text()
        )

    def test_installs_once_and_keeps_only_the_programs(self, settings, bin_dir):
        log = install_conda(bin_dir, provides="1.34.3")
        finder = Finder(settings, DEFAULT_VERSION)

        first = finder.all()
        second = finder.all()

        assert versions(second) == versions(first)
        assert len(log.read_text().splitlines()) == 1
        assert list((settings.cache / "src").iterdir()) == []

    def test_a_version_other_than_the_default_is_explained(self, settings, bin_dir):
        install_conda(bin_dir, provides="1.34.3")
        messages = []

        Finder(settings, DEFAULT_VERSION, progress=messages.append).all()

        assert (
            "Kubernetes 1.34.3: no version was requested, and this is the newest one available without a long build"
            in messages
        )

    def test_a_requested_version_is_installed_despite_another_on_path(self, settings, bin_dir):
        log = install_conda(bin_dir, provides="1.35.2")
        install(bin_dir, SERVERS, "1.36.1")

        server = Finder(settings, "1.35.2", exact=True).get(APISERVER)

        assert server.version == "1.35.2"
        assert "kubernetes-server==1.35.2" in log.read_text()

    def test_no_other_version_replaces_the_requested_one(self, settings, bin_dir):
        install_conda(bin_dir, provides="1.35.2")
        install(settings.cache / "bin" / "kubernetes-1.35.2", SERVERS, "1.35.2")

        with pytest.raises(ProgramUnavailable, match=r"gave Kubernetes 1\.35\.2, not .*==1\.35\.3"):
            Finder(settings, "1.35.3", exact=True).get(APISERVER)

    def test_an_error_of_the_client_is_reported_with_the_alternatives(self, settings, bin_dir):
        write_script(bin_dir / "conda", "echo no such package >&2; exit 1")

        with pytest.raises(
            ProgramUnavailable,
            match=r"Go is not available to build it.*no such package.*K8SHA_BIN_DIR",
        ):
            Finder(settings, DEFAULT_VERSION).get(APISERVER)


def test_a_program_is_copied_from_the_cache_of_pixi(settings, bin_dir, tmp_path):
    log = tmp_path / "pixi.log"
    prefix = tmp_path / "pixi"
    write_script(bin_dir / "pixi", FAKE_PIXI.format(log=log, prefix=prefix))

    etcd = Finder(settings, DEFAULT_VERSION).get(ETCD)

    assert etcd.version == "3.4.16"
    assert "exec -c conda-forge -s etcd>=3.4.16,<3.7" in log.read_text()
    assert (prefix / "bin" / "etcd").exists()


def test_the_newest_complete_and_supported_installation_is_chosen(settings, bin_dir):
    cache = settings.cache / "bin"
    install(cache / "kubernetes-1.34.3", SERVERS, "1.34.3")
    install(bin_dir, SERVERS, "1.34.9")
    install(cache / "kubernetes-1.35.0", SERVERS, "1.35.0")
    install(cache / "kubernetes-1.36.3", SERVERS[:2], "1.36.3")  # incomplete
    install(cache / "kubernetes-1.37.0", SERVERS, "1.37.0")  # unsupported

    programs = Finder(settings, DEFAULT_VERSION).here(KUBERNETES)

    assert versions(programs) == dict.fromkeys(SERVERS, "1.35.0")


def test_the_other_servers_match_the_api_server_in_kubebuilder_assets(settings, bin_dir, tmp_path):
    """A controller manager must not be newer than its API server."""
    assets = tmp_path / "assets"
    install(assets, [APISERVER], "1.33.4")
    install(assets, [ETCD], "3.5.1")
    install(bin_dir, SERVERS, "1.36.3")
    install(bin_dir, [KWOK], "0.7.0")
    log = install_conda(bin_dir, provides="1.33.4", name="mamba")

    programs = Finder(replace(settings, kubebuilder_assets=assets), DEFAULT_VERSION).all()

    assert versions(programs) == {**dict.fromkeys(SERVERS, "1.33.4"), ETCD: "3.5.1", KWOK: "0.7.0"}
    assert programs[APISERVER].source == "KUBEBUILDER_ASSETS"
    assert programs[SCHEDULER].source == "conda-forge"
    assert "==1.33.4" in log.read_text()


class TestOldEtcd:
    @pytest.fixture(autouse=True)
    def old_etcd(self, bin_dir):
        install(bin_dir, [ETCD], "3.4.16")

    def test_can_run_a_cluster(self, settings):
        assert Finder(settings, DEFAULT_VERSION).get(ETCD).version == "3.4.16"

    def test_cannot_restore_snapshots_even_with_a_new_etcdutl(self, settings, bin_dir):
        install(bin_dir, ["etcdutl"], "3.6.16")

        tools = EtcdTools(settings, DEFAULT_VERSION)

        assert tools.version("etcdutl") == (3, 6, 16)
        with pytest.raises(ProgramUnavailable, match=r"3\.4\.16, not 3\.6\.16"):
            tools.program(ETCD)

    def test_prepare_installs_a_new_etcd_with_its_tools(self, settings, bin_dir, monkeypatch):
        install(bin_dir, SERVERS, "1.34.3")
        install(bin_dir, [KWOK], "0.7.0")

        def fake_build(_builder, family, folder):
            install(folder, family.programs, family.version)

        # Go exists only in this block, so the assertions cannot trigger a build.
        with monkeypatch.context() as patch:
            patch.setattr(build, "go", lambda: Path("go"))
            patch.setattr(build.Builder, "build", fake_build)
            Finder(settings, DEFAULT_VERSION).prepare()

        tools = EtcdTools(settings, DEFAULT_VERSION)
        assert {tools.version(name) for name in STORE_TOOLS.programs} == {(3, 6, 16)}
        assert Finder(settings, DEFAULT_VERSION).all()[ETCD].version == "3.6.16"


@pytest.mark.parametrize(
    ("kubernetes", "etcd", "gates"),
    [
        ("1.34.3", "3.4.16", ("WatchList=false",)),
        ("1.36.3", "3.5.12", ("WatchList=false",)),
        ("1.26.1", "3.4.16", ()),  # this version has no such gate
        ("1.34.3", "3.4.31", ()),
        ("1.34.3", "3.5.13", ()),
        ("1.36.3", "3.6.16", ()),
    ],
)
def test_watch_list_is_disabled_if_etcd_lacks_progress_notifications(kubernetes, etcd, gates):
    """Otherwise the API server rejects the watches of KWOK."""
    assert server_gates(kubernetes, etcd) == gates


@pytest.fixture(params=["connection refused", "unknown host"])
def unreachable_mirror(request, monkeypatch):
    if request.param == "unknown host":
        error = socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        monkeypatch.setattr(socket, "getaddrinfo", Mock(side_effect=error))
        yield "http://mirror.invalid"
    else:
        with unreachable_url() as url:
            yield url


def test_an_unreachable_mirror_is_not_retried(settings, unreachable_mirror, monkeypatch):
    open_url = Mock(wraps=http_request.stream)
    monkeypatch.setattr(http_request, "stream", open_url)

    with pytest.raises(ProgramUnavailable, match="cannot be read"):
        Finder(replace(settings, mirror=unreachable_mirror), DEFAULT_VERSION).all()

    urls = [call.args[1] for call in open_url.call_args_list]
    assert urls
    assert len(urls) == len(set(urls))


class TestOrderOfSources:
    @pytest.fixture
    def settings(self, settings, bin_dir, monkeypatch):
        """A machine on which every source is available."""
        monkeypatch.setattr(build, "go", lambda: Path("/usr/bin/go"))
        write_script(bin_dir / "micromamba", f"echo > {bin_dir}/started")
        return replace(settings, mirror=None)

    def test_each_source_describes_what_it_would_install(self, settings):
        sources = Finder(settings, DEFAULT_VERSION).ways.of(KUBERNETES, [])

        assert [source.plan for source in sources] == [
            "downloaded (1.36.3)",
            "taken from conda-forge by micromamba (kubernetes-server>=1.34.0,<1.37)",
            "built with go (1.36.3), which takes about 12 min",
        ]

    @pytest.mark.parametrize(
        ("family", "names"),
        [(STORE, ["download", "conda-forge", "go build"]), (STORE_TOOLS, ["download", "go build"])],
        ids=["etcd", "snapshot tools"],
    )
    def test_conda_forge_provides_etcd_but_not_its_tools(self, settings, family, names):
        sources = Finder(settings, DEFAULT_VERSION).ways.of(family, [])

        assert [source.name for source in sources] == names

    def test_the_mirror_packages_disables_downloads(self, settings):
        finder = Finder(replace(settings, mirror="packages"), DEFAULT_VERSION)
        notes = []

        sources = finder.ways.of(KUBERNETES, notes)

        assert [source.name for source in sources] == ["conda-forge", "go build"]
        assert notes == ["K8SHA_MIRROR=packages disables the official downloads"]

    def test_the_mirror_none_starts_neither_conda_nor_go(self, settings, bin_dir, monkeypatch):
        monkeypatch.setattr(build, "go", lambda: pytest.fail("a build was considered"))

        with pytest.raises(ProgramUnavailable, match="K8SHA_MIRROR=none"):
            Finder(replace(settings, mirror="none"), DEFAULT_VERSION).ensure(KUBERNETES)

        assert not (bin_dir / "started").exists()


def test_etcdctl_is_built_although_the_cached_go_module_lacks_it(tmp_path):
    """Version 0.1.0 cached such a module."""
    module = tmp_path / "src" / f"etcd-{STORE_TOOLS.version}"
    module.mkdir(parents=True)
    (module / "go.mod").write_text(
        "module k8sha/program\n\nrequire go.etcd.io/etcd/server/v3 v3.6.16\n"
    )
    (module / "done").touch()
    write_script(tmp_path / "go", FAKE_GO)
    builder = build.Builder(tmp_path / "go", tmp_path / "src", print)

    builder.build(STORE_TOOLS.only("etcdctl"), tmp_path / "bin")

    assert (tmp_path / "bin" / "etcdctl").exists()
