"""Programs that are not on this machine: the ways to get them, in their order, and which version comes of it."""

from __future__ import annotations

import dataclasses
import socket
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
from pytest_k8sha.core.settings import Settings

SERVERS = (APISERVER, CONTROLLER_MANAGER, SCHEDULER)
CLIENT = """#!/bin/sh
# A client of conda-forge whose packages hold scripts. Its arguments are kept.
echo "$0 $@" >> {asked}
while [ "$1" != -p ]; do shift; done
/bin/mkdir -p "$2/bin"
for name in {names}; do
  printf '#!/bin/sh\\necho %s v{version}\\n' $name > "$2/bin/$name"
  /bin/chmod 755 "$2/bin/$name"
done
"""
PIXI = """#!/bin/sh
echo "$0 $@" >> {asked}
/bin/mkdir -p {place}/bin
printf '#!/bin/sh\\necho etcd Version: {version}\\n' > {place}/bin/etcd
/bin/chmod 755 {place}/bin/etcd
echo {place}
"""


@pytest.fixture
def settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Settings:
    """A machine with nothing on it, without the official downloads and without Go."""
    (tmp_path / "path").mkdir()
    monkeypatch.setenv("PATH", str(tmp_path / "path"))
    monkeypatch.setattr(build, "go", lambda: None)
    return Settings(cache=tmp_path / "cache", state=tmp_path / "state", mirror="packages")


def program(folder: Path, name: str, version: str) -> None:
    """A program that tells a version, as the real ones do."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / name).write_text(f"#!/bin/sh\necho {name} v{version}\n")
    (folder / name).chmod(0o755)


def client(tmp_path: Path, name: str, text: str, **words: object) -> Path:
    """Puts a client of conda-forge on PATH; returns where it keeps its arguments."""
    asked = tmp_path / "asked"
    (tmp_path / "path" / name).write_text(text.format(asked=asked, **words))
    (tmp_path / "path" / name).chmod(0o755)
    return asked


def versions(finder: Finder) -> dict[str, str]:
    return {name: found.version for name, found in finder.all().items()}


@pytest.mark.parametrize("name", ["micromamba", "mamba", "conda"])
def test_conda_forge(settings: Settings, tmp_path: Path, name: str) -> None:
    """Where no version is asked for, the newest package of conda-forge that will do gives all servers, once; they are
    in the cache from then on, and nothing else is left of it."""
    asked = client(tmp_path, name, CLIENT, names=" ".join(SERVERS), version="1.34.3")
    said: list[str] = []
    program(tmp_path / "path", KWOK, "0.7.0")
    program(tmp_path / "path", ETCD, "3.5.16")
    finder = Finder(settings, "1.36.3", progress=said.append)
    assert finder.all()[SCHEDULER].source == "conda-forge"
    assert versions(finder) == {**dict.fromkeys(SERVERS, "1.34.3"), ETCD: "3.5.16", KWOK: "0.7.0"}
    (line,) = asked.read_text().splitlines()
    assert f"/{name} create -y" in line
    assert "--override-channels -c conda-forge kubernetes-server>=1.34.0,<1.37" in line
    assert (
        "Kubernetes 1.34.3: no version was requested, and this is the newest one available without a long build"
        in said
    )
    assert not list((settings.cache / "src").iterdir())


def test_pixi(settings: Settings, tmp_path: Path) -> None:
    """pixi makes an environment in its own cache, from which the program is copied."""
    asked = client(tmp_path, "pixi", PIXI, place=tmp_path / "pixi", version="3.4.16")
    assert Finder(settings, "1.36.3", progress=print).get(ETCD).version == "3.4.16"
    assert "exec -c conda-forge -s etcd>=3.4.16,<3.7" in asked.read_text()
    assert (tmp_path / "pixi" / "bin" / "etcd").exists()


def test_a_version_that_is_asked_for(settings: Settings, tmp_path: Path) -> None:
    """Of a version that is asked for just that package is taken, and what is on the machine in another one is not."""
    asked = client(tmp_path, "conda", CLIENT, names=" ".join(SERVERS), version="1.35.2")
    for name in SERVERS:
        program(tmp_path / "path", name, "1.36.1")
    assert Finder(settings, "1.35.2", exact=True, progress=print).get(APISERVER).version == "1.35.2"
    assert "kubernetes-server==1.35.2" in asked.read_text()
    with pytest.raises(ProgramUnavailable, match=r"gave Kubernetes 1\.35\.2, not .*==1\.35\.3"):
        Finder(settings, "1.35.3", exact=True, progress=print).get(APISERVER)


def test_a_client_that_fails(settings: Settings, tmp_path: Path) -> None:
    """What the client said last is told, and what else would help."""
    (tmp_path / "path" / "conda").write_text("#!/bin/sh\necho no such package >&2\nexit 1\n")
    (tmp_path / "path" / "conda").chmod(0o755)
    with pytest.raises(
        ProgramUnavailable, match=r"Go is not available to build it.*no such package.*K8SHA_BIN_DIR"
    ):
        Finder(settings, "1.36.3", progress=print).get(APISERVER)


def test_the_newest_version_on_the_machine(settings: Settings, tmp_path: Path) -> None:
    """Without a version that is asked for, the newest one counts of which all servers are here, also before another
    place; one that is newer than what is supported does not."""
    finder = Finder(settings, "1.36.3", progress=print)
    for version, names in {
        "1.34.3": SERVERS,
        "1.35.0": SERVERS,
        "1.36.3": SERVERS[:2],
        "1.37.0": SERVERS,
    }.items():
        for name in names:
            program(settings.cache / "bin" / f"kubernetes-{version}", name, version)
    for name in SERVERS:
        program(tmp_path / "path", name, "1.34.9")
    here = finder.here(KUBERNETES)
    assert {found.version for found in here.values()} == {"1.35.0"}
    assert len(here) == 3


def test_what_goes_with_a_folder_that_is_named(settings: Settings, tmp_path: Path) -> None:
    """To a kube-apiserver in a folder that the user names come servers of its version: a controller manager must not
    be newer than its API server."""
    asked = client(tmp_path, "mamba", CLIENT, names=" ".join(SERVERS), version="1.33.4")
    program(tmp_path / "assets", APISERVER, "1.33.4")
    program(tmp_path / "assets", ETCD, "3.5.1")
    for name in SERVERS:
        program(tmp_path / "path", name, "1.36.3")
    program(tmp_path / "path", KWOK, "0.7.0")
    named = dataclasses.replace(settings, kubebuilder_assets=tmp_path / "assets")
    found = Finder(named, "1.36.3", progress=print).all()
    assert {name: found[name].version for name in SERVERS} == dict.fromkeys(SERVERS, "1.33.4")
    assert (found[APISERVER].source, found[SCHEDULER].source) == (
        "KUBEBUILDER_ASSETS",
        "conda-forge",
    )
    assert found[ETCD].version == "3.5.1"
    assert "==1.33.4" in asked.read_text()


def test_snapshots_want_a_newer_etcd(settings: Settings, tmp_path: Path) -> None:
    """An etcd that is good enough for a cluster is none that snapshots are restored with."""
    program(tmp_path / "path", ETCD, "3.4.16")
    program(tmp_path / "path", "etcdutl", "3.6.16")
    assert Finder(settings, "1.36.3", progress=print).get(ETCD).version == "3.4.16"
    tools = EtcdTools(settings, "1.36.3")
    assert tools.version("etcdutl") == (3, 6, 16)
    with pytest.raises(ProgramUnavailable, match=r"3\.4\.16, not 3\.6\.16"):
        tools.program(ETCD)


@pytest.mark.parametrize("why", ["refused", "no such name"])
def test_no_network(settings: Settings, monkeypatch: pytest.MonkeyPatch, why: str) -> None:
    """Where no server answers, every program goes on to the next way without a retry. Nothing is sent anywhere: the
    port is closed, and no name is looked up."""

    def unknown(*_: object, **__: object) -> None:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    mirror = "http://127.0.0.1:9"
    if why == "no such name":
        monkeypatch.setattr(socket, "getaddrinfo", unknown)
        mirror = "http://mirror.invalid"
    monkeypatch.setattr(download, "_platform", lambda: ("linux", "amd64"))
    opened = Mock(wraps=download._open)
    monkeypatch.setattr(download, "_open", opened)

    with pytest.raises(ProgramUnavailable, match="cannot be read"):
        Finder(dataclasses.replace(settings, mirror=mirror), "1.36.3", progress=print).all()

    urls = [call.args[0] for call in opened.call_args_list]
    assert urls
    assert len(urls) == len(set(urls))


def test_the_plan(settings: Settings, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """What would be done is known without doing it, with the versions and the time that it takes."""
    monkeypatch.setattr(download, "_platform", lambda: ("linux", "amd64"))
    monkeypatch.setattr(build, "go", lambda: Path("/usr/bin/go"))
    client(tmp_path, "micromamba", "")
    ways = Finder(dataclasses.replace(settings, mirror=None), "1.36.3").ways
    assert [way.plan for way in ways.of(KUBERNETES, [])] == [
        "downloaded (1.36.3)",
        "taken from conda-forge by micromamba (kubernetes-server>=1.34.0,<1.37)",
        "built with go (1.36.3), which takes about 12 min",
    ]
    assert [way.name for way in ways.of(STORE, [])] == ["download", "conda-forge", "go build"]
    assert [way.name for way in ways.of(STORE_TOOLS, [])] == ["download", "go build"]
    notes: list[str] = []
    assert [way.name for way in Finder(settings, "1.36.3").ways.of(KUBERNETES, notes)] == [
        "conda-forge",
        "go build",
    ]
    assert notes == ["K8SHA_MIRROR=packages disables the official downloads"]


def test_the_mirror_none_starts_neither_conda_nor_go(settings, tmp_path, monkeypatch):
    monkeypatch.setattr(build, "go", lambda: pytest.fail("a build was considered"))
    client(tmp_path, "micromamba", f"#!/bin/sh\necho > {tmp_path}/started\n")

    with pytest.raises(ProgramUnavailable, match="K8SHA_MIRROR=none"):
        Finder(dataclasses.replace(settings, mirror="none"), "1.36.3").ensure(KUBERNETES)

    assert not (tmp_path / "started").exists()


@pytest.mark.parametrize(
    ("server", "etcd", "gates"),
    [
        ("1.34.3", "3.4.16", ("WatchList=false",)),
        ("1.36.3", "3.5.12", ("WatchList=false",)),
        ("1.26.1", "3.4.16", ()),  # the gate is not known there
        ("1.34.3", "3.4.31", ()),
        ("1.34.3", "3.5.13", ()),
        ("1.36.3", "3.6.16", ()),
    ],
)
def test_an_etcd_that_does_not_tell_its_progress(
    server: str, etcd: str, gates: tuple[str, ...]
) -> None:
    """KWOK's watches are refused on an old etcd, unless the API server serves them as it did before."""
    assert server_gates(server, etcd) == gates


def test_a_module_that_an_earlier_release_kept(tmp_path: Path) -> None:
    """Version 0.1.0 kept a module of etcd without its tools in the cache; they are built all the same."""
    kept = tmp_path / "src" / f"etcd-{STORE_TOOLS.version}"
    kept.mkdir(parents=True)
    (kept / "go.mod").write_text(
        "module k8sha/program\n\nrequire go.etcd.io/etcd/server/v3 v3.6.16\n"
    )
    (kept / "done").touch()
    go = tmp_path / "go"
    go.write_text(
        "#!/bin/sh\n"
        "case $1 in\n"
        'get) echo "require $*" >> go.mod ;;\n'
        "build) [ $2 = -v ] || exit 0  # the standard library\n"
        "  grep -q etcdctl go.mod || exit 1\n"
        '  while [ "$1" != -o ]; do shift; done; touch "$2/etcdctl" ;;\n'
        "esac\n"
    )
    go.chmod(0o755)
    build.Builder(go, tmp_path / "src", print).build(STORE_TOOLS.only("etcdctl"), tmp_path / "bin")
    assert (tmp_path / "bin" / "etcdctl").exists()


def test_prepare_installs_the_snapshot_tools(
    settings: Settings, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After `prepare` nothing is left to build, even if an old etcd was already there, and clusters use the new one."""
    for name, version in {
        **dict.fromkeys(SERVERS, "1.34.3"),
        ETCD: "3.4.16",
        KWOK: "0.7.0",
    }.items():
        program(tmp_path / "path", name, version)
    monkeypatch.setattr(build, "go", lambda: Path("go"))
    monkeypatch.setattr(
        build.Builder,
        "build",
        lambda _, family, target: [program(target, n, family.version) for n in family.programs],
    )
    Finder(settings, "1.36.3").prepare()
    monkeypatch.setattr(build, "go", lambda: None)
    assert {EtcdTools(settings, "1.36.3").version(name) for name in STORE_TOOLS.programs} == {
        (3, 6, 16)
    }
    assert versions(Finder(settings, "1.36.3"))[ETCD] == "3.6.16"
