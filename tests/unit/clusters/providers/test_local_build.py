"""What go is told to build, and what becomes a program of it; with a script in the place of go."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pytest_k8sha.clusters.providers.local.build import Builder
from pytest_k8sha.clusters.providers.local.commands import PROGRAMS
from pytest_k8sha.clusters.providers.local.components import KUBERNETES, NODES, STORE, Family
from pytest_k8sha.core.errors import ProgramFailed

GO = """#!/bin/sh
echo "$@" >> {folder}/asked
case "$1" in
mod)
  printf 'go 1.26.0\\n\\nreplace (\\n\\tk8s.io/api => ./staging/src/k8s.io/api\\n)\\n' > {folder}/source.mod
  echo '{{"GoMod": "{folder}/source.mod", "Dir": "{folder}"}}' ;;
list) echo one two three ;;
build)
  for word in "$@"; do
    case "$before" in -o) out=$word ;; esac
    before=$word
    case "$word" in
    */cmd/* | go.etcd.io/*)
      name=${{word%/v3}}
      printf '#!/bin/sh\\necho v1.2.3\\n' > "$out${{name##*/}}" ;;
    esac
  done ;;
esac
"""


@pytest.fixture
def builder(tmp_path: Path) -> Builder:
    (tmp_path / "go").write_text(GO.format(folder=tmp_path))
    (tmp_path / "go").chmod(0o755)
    return Builder(tmp_path / "go", tmp_path / "src", print)


@pytest.mark.parametrize("family", [KUBERNETES, STORE, NODES], ids=lambda family: family.name)
def test_each_family(builder: Builder, tmp_path: Path, family: Family) -> None:
    """One call of go makes all programs of a family, and they are put into the folder under their own names."""
    builder.build(family, tmp_path / "bin")
    assert sorted(path.name for path in (tmp_path / "bin").iterdir()) == sorted(family.programs)
    assert all(path.stat().st_mode & 0o111 for path in (tmp_path / "bin").iterdir())
    builds = [
        line
        for line in (tmp_path / "asked").read_text().splitlines()
        if line.startswith("build -v")
    ]
    assert len(builds) == 1
    assert set(family.programs) <= set(PROGRAMS)


def test_threads_that_share_a_module(builder: Builder, tmp_path: Path) -> None:
    """Threads that build servers of one release at once describe its module once, with what it replaces by version."""
    with ThreadPoolExecutor() as pool:
        list(
            pool.map(
                lambda name: builder.build(KUBERNETES.only(name), tmp_path / "bin"),
                KUBERNETES.programs,
            )
        )
    asked = (tmp_path / "asked").read_text()
    assert asked.count("mod tidy") == 1
    minor = KUBERNETES.version.removeprefix("1.")
    module = (tmp_path / "src" / f"kubernetes-{KUBERNETES.version}" / "go.mod").read_text()
    assert f"k8s.io/api => k8s.io/api v0.{minor}" in module


def test_a_build_that_fails(builder: Builder, tmp_path: Path) -> None:
    """The compiler's last words are told, and no half program is left."""
    (tmp_path / "go").write_text("#!/bin/sh\necho no such package >&2\nexit 1\n")
    with pytest.raises(ProgramFailed, match="no such package"):
        builder.build(NODES, tmp_path / "bin")
    assert list((tmp_path / "bin").iterdir()) == []
