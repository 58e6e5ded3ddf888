"""Charts from folders, packages and Git revisions, and their values. None of this needs Helm."""

from __future__ import annotations

import json
import shutil
import tarfile
from pathlib import Path

import pytest

from pytest_k8sha.core.errors import FileProblems, UsageError
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.systems.helm.releases import downloads, values
from pytest_k8sha.systems.helm.releases.configuration import Chart
from pytest_k8sha.systems.helm.releases.sources import release_name, resolve
from tests.chart_sources import commit, contents, dependency, git, pack, write, write_chart


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    """The private folder. The working directory is an empty folder next to it."""
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    return tmp_path / "private"


def test_a_complete_folder_is_used_in_place(folder, monkeypatch):
    """It starts no program, and copies nothing."""
    needs = [dependency("db", "1.x", "@stable"), dependency("cache", "1.0.0", "")]
    shop = write_chart("shop", dependencies=needs)
    write_chart("shop/charts/other-name", name="cache")
    pack(write_chart("db"), "shop/charts/db-1.0.0.tgz")
    monkeypatch.delattr(processes, "run")

    assert resolve("shop", folder) == Chart(shop, "shop", "1.0.0")
    assert not folder.exists()


def test_search_comes_before_the_working_directory(folder):
    """A chart next to the test wins."""
    write_chart("shop")
    near = write_chart("tests/shop")
    assert resolve("shop", folder, search=[Path("none"), Path("tests")]).path == near


def test_a_version_stays_text(folder):
    """YAML would read 1.10 as 1.1."""
    write("shop/Chart.yaml", "\ufeffname: shop\r\nversion: 1.10\r\ndependencies: null\r\n")
    assert resolve("shop", folder).version == "1.10"


def test_a_package_is_unpacked(folder):
    """Its files are in the private folder."""
    chart = resolve(pack(write_chart("shop"), "shop.tgz"), folder)
    assert chart.path.is_relative_to(folder)
    assert (chart.path / "templates/deployment.yaml").is_file()


def test_a_package_cannot_write_outside_its_folder(folder):
    """It is rejected."""
    with tarfile.open("shop.tgz", "w:gz") as archive:
        archive.add(write("file", ""), arcname="shop/../outside")

    with pytest.raises(UsageError):
        resolve("shop.tgz", folder)
    assert not (folder / "outside").exists()


@pytest.mark.parametrize(
    ("reference", "arguments"),
    [
        ("", {}),
        ("missing", {}),
        (".", {}),
        ("shop/Chart.yaml", {}),
        ("shop", {"version": "1.0.0"}),
        ("shop", {"revision": "main"}),
        ("shop", {"repo": "stable"}),
        ("cycle", {}),
        ("incomplete", {}),
    ],
)
def test_invalid_references(folder, reference, arguments):
    """Each is a usage error with a remedy."""
    write_chart("shop")
    write_chart("cycle", dependencies=[dependency("cycle", "1.0.0", "file://.")])
    write_chart("incomplete", dependencies=[dependency("db", "1.0.0", "file://../db")])

    with pytest.raises(UsageError) as raised:
        resolve(reference, folder, **arguments)
    assert raised.value.remedy


def test_a_revision_has_only_the_chart_and_what_it_links_to(folder):
    """Links lead to the files of that revision, and the user's repository stays as it is."""
    shop = write_chart("charts/[shop]")
    write("unrelated/big", "")
    write("config/crds/crd.yaml", "old")
    Path("alias").symlink_to("config")
    (shop / "crds").symlink_to("../../alias/crds")
    write("../outside", "no history")
    (shop / "outside").symlink_to("../../../outside")
    commit("v1")
    write("config/crds/crd.yaml", "new")
    before = contents(".")

    chart = resolve(shop, folder, revision="v1")

    assert (chart.path / "crds/crd.yaml").read_text() == "old"
    assert (chart.path / "outside").read_text() == "no history"
    assert not list(folder.rglob("big"))
    assert contents(".") == before


@pytest.mark.parametrize("reference", ["shop", "charts/shop"])
def test_a_moved_chart_is_found_by_either_path(folder, reference):
    """Another chart that was deleted is not taken for it."""
    write_chart("shop")
    write_chart("blog", "7.0.0")
    commit("v1")
    git("rm", "-r", "shop", "blog")
    write_chart("charts/shop", "2.0.0")

    assert resolve(reference, folder, revision="v1").version == "1.0.0"


def test_a_revision_reuses_the_package_of_an_unchanged_dependency(folder, monkeypatch):
    """Nothing is downloaded."""
    write_chart("shop", dependencies=[dependency("db", "1.0.0", "@stable")])
    commit("v1")
    pack(write_chart("db"), "shop/charts/db-1.0.0.tgz")
    monkeypatch.setattr(shutil, "which", lambda _: None)

    assert (resolve("shop", folder, revision="v1").path / "charts/db-1.0.0.tgz").is_file()


@pytest.mark.parametrize(
    "url",
    [
        "https://user:secret@host/a.tgz",
        "https://token@host/a.tgz?signature=secret",
        "https://user:se@c?ret@host/a.tgz",
        "https://user:se/cret@host/a.tgz",
        "https://host/a.tgz?user=a@b&signature=secret",
    ],
)
def test_a_url_is_shown_without_credentials(url):
    """The host and the path remain."""
    assert downloads.public(url) == "https://host/a.tgz"


@pytest.mark.parametrize(
    ("name", "release"),
    [("My_Shop", "my-shop"), ("2048", "release-2048"), ("a" * 52 + "-b", "a" * 52)],
)
def test_release_names(name, release):
    """Each is valid for Helm and for a Service."""
    assert release_name(Chart(Path(), name, "1.0.0")) == release


def test_mappings_and_keywords_go_to_private_files(folder):
    """The keywords come last, so they win."""
    file = write("values.yaml", "# empty\n").absolute()

    options = values.options(folder, [{"a": 1}, "values.yaml"], {"a": "y"})

    first, second, third = (Path(option.removeprefix("--values=")) for option in options)
    assert second == file
    assert [json.loads(path.read_text()) for path in (first, third)] == [{"a": 1}, {"a": "y"}]
    assert {path.stat().st_mode & 0o777 for path in (first, third)} == {0o600}


def test_the_errors_of_all_values_files_have_path_and_line(folder):
    """They are reported together."""
    write("syntax.yaml", "a: 1\nb: c: d\n")
    write("list.yaml", "- a\n")

    with pytest.raises(FileProblems) as raised:
        values.options(folder, ["syntax.yaml", "list.yaml", "missing.yaml"], {})

    places = [(problem.path, problem.line) for problem in raised.value.problems]
    assert places == [("syntax.yaml", 2), ("list.yaml", 1), ("missing.yaml", 0)]


@pytest.mark.parametrize(
    ("version", "command", "expected"),
    [
        ("3.12.3", "pull", False),
        ("3.13.0", "pull", True),
        ("3.16.4", "dependency build", False),
        ("4.0.0", "dependency build", True),
    ],
)
def test_plain_http_is_passed_only_to_a_helm_that_has_it(
    folder, monkeypatch, version, command, expected
):
    """An older one would reject the whole command."""
    monkeypatch.setattr(downloads, "helm_version", lambda: version)
    options = downloads.repository_options(["oci://localhost/charts"], folder, command)
    assert ("--plain-http" in options) is expected
