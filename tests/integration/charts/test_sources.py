"""Charts and their dependencies from a repository, a registry and Git, with the real Helm 3 and Helm 4."""

from __future__ import annotations

import json
import os
import traceback
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.charts.planning import cases
from pytest_k8sha.core.errors import FileProblems, K8shaError, ProgramFailed
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.systems.helm.charts import render
from pytest_k8sha.systems.helm.releases import values
from pytest_k8sha.systems.helm.releases.sources import resolve
from tests.chart_sources import commit, contents, dependency, git, pack, write, write_chart
from tests.integration.helpers.chart_servers import PASSWORD, USER, chart_repository, oci_registry
from tests.integration.helpers.commands import Home
from tests.integration.helpers.helm import find_helm


def run_helm(*arguments):
    return processes.run(["helm", *arguments], timeout=120).stdout


def rendered(chart):
    """Returns the version of each chart and subchart that Helm renders."""
    objects = yaml.safe_load_all(run_helm("template", chart.path))
    return {
        item["metadata"]["name"]: item["metadata"]["annotations"]["version"] for item in objects
    }


@pytest.fixture(scope="module", params=[3, 4], ids="helm{}".format)
def program(request):
    return find_helm(request.param)


@pytest.fixture(autouse=True)
def folder(program, tmp_path, monkeypatch):
    """The private folder. The user has one version of Helm, no repository, and an empty working directory."""
    monkeypatch.setenv("PATH", str(program.parent), prepend=os.pathsep)
    for name in ("HELM_CONFIG_HOME", "HELM_CACHE_HOME", "HELM_DATA_HOME", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, str(tmp_path / "helm" / name))

    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    return tmp_path / "private"


@pytest.fixture
def packages(tmp_path):
    """Three versions of the chart `db`. The upgrade to the last one is refused."""
    for version, label in (("1.0.0", "db"), ("1.1.0", "db"), ("2.0.0", "other")):
        chart = write_chart(tmp_path / "db", version, label=label)
        pack(chart, tmp_path / "packages" / f"db-{version}.tgz")
    return tmp_path / "packages"


@pytest.fixture
def repository(packages):
    run_helm("repo", "index", packages)
    with chart_repository(packages) as url:
        yield url


@pytest.fixture
def registry(packages, tmp_path):
    with oci_registry(tmp_path) as url:
        for package in packages.glob("*.tgz"):
            run_helm("push", package, url, "--plain-http")
        yield url


@pytest.fixture(params=["repository", "registry"])
def server(request):
    return request.getfixturevalue(request.param)


def versions(planned):
    (case,) = planned
    return case.old.chart.version, case.new.chart.version


def test_two_versions_of_a_published_chart(server, folder):
    """A folder of the same name is used only if it is written as a path."""
    write_chart("db", "3.0.0")

    assert versions(cases("db", folder, repo=server, version="1.x", previous="1.0.0")) == (
        "1.0.0",
        "1.1.0",
    )
    assert versions(cases("./db", folder, repo=server, previous="1.1.0")) == ("1.1.0", "3.0.0")
    assert versions(cases("./db", folder, repo=server)) == ("2.0.0", "3.0.0")


def test_references_to_a_registry(registry, folder):
    """The version is a tag, or follows an @."""
    local = write_chart("db", "3.0.0")

    assert versions(cases(f"{registry}/db:1.1.0", folder, previous="1.0.0")) == ("1.0.0", "1.1.0")
    assert versions(cases(local, folder, previous=f"{registry}/db@1.1.0")) == ("1.1.0", "3.0.0")


def test_an_added_repository_is_used_with_its_login(repository, packages, folder, tmp_path):
    """The user's list of repositories stays as it is."""
    private = f"{repository}/private"
    run_helm("repo", "index", packages, "--url", private)
    run_helm("repo", "add", "ours", private, "--username", USER, "--password", PASSWORD)
    before = contents(tmp_path / "helm/HELM_CONFIG_HOME")

    assert versions(cases("ours/db", folder, previous="ours/db@1.0.0")) == ("1.0.0", "2.0.0")
    assert resolve("db", folder, repo=f"{private}/", version="1.0.0").version == "1.0.0"
    assert resolve(f"{private}/db-1.1.0.tgz", folder).version == "1.1.0"
    for source in ("@ours", "alias:ours", private):
        shop = write_chart("shop", dependencies=[dependency("db", "1.x", source)])
        assert rendered(resolve(shop, folder))["db"] == "1.1.0"
    assert contents(tmp_path / "helm/HELM_CONFIG_HOME") == before


def test_credentials_in_a_url_are_used_and_never_shown(repository, folder):
    """They are neither in the origin nor in an error."""
    url = repository.replace("://", f"://{USER}:{PASSWORD}@") + "/private"
    shown = [
        resolve(f"{url}/db-1.0.0.tgz?signature={PASSWORD}", folder).origin,
        resolve("db", folder, repo=url).origin,
    ]

    shop = write_chart("shop", dependencies=[dependency("db", "9.0.0", url)])
    for reference, repo in (
        (f"{url}/none.tgz?s={PASSWORD}", ""),
        ("none", url),
        ("db", f"{url}/none"),
        (shop, ""),
    ):
        with pytest.raises(K8shaError) as raised:
            resolve(reference, folder, repo=repo)
        shown += traceback.format_exception(raised.value)

    assert PASSWORD not in str(shown)
    assert USER not in str(shown)


def test_each_revision_gets_its_locked_dependencies(server, folder):
    """The repository need not be added, and the user's files stay as they are."""
    write_chart("shop", dependencies=[dependency("db", "1.x", server)])
    write("shop/Chart.lock", yaml.safe_dump({"dependencies": [dependency("db", "1.0.0", server)]}))
    commit()
    run_helm("dependency", "update", "shop", "--plain-http")
    before = contents("shop")

    (case,) = cases("shop", folder)

    assert (rendered(case.old.chart)["db"], rendered(case.new.chart)["db"]) == ("1.0.0", "1.1.0")
    assert contents("shop") == before


def test_a_lock_outside_the_range_is_an_error(repository, folder):
    """The locked version would hide the change of the range."""
    write_chart("shop", dependencies=[dependency("db", "2.x", repository)])
    write(
        "shop/Chart.lock", yaml.safe_dump({"dependencies": [dependency("db", "1.0.0", repository)]})
    )

    with pytest.raises(ProgramFailed):
        resolve("shop", folder)


@pytest.mark.parametrize("declared", [["1.1.0"], ["1.0.0", "2.0.0"]], ids=["changed", "added"])
def test_a_lock_that_helm_refuses_is_an_error(repository, folder, declared):
    """The real release would fail."""
    run_helm("repo", "add", "ours", repository)
    write_chart("shop", dependencies=[dependency("db", "1.0.0", repository)])
    run_helm("dependency", "update", "shop")
    needs = [dependency("db", item, repository) | {"alias": f"db{item[0]}"} for item in declared]
    write_chart("shop", dependencies=needs)

    with pytest.raises(ProgramFailed, match="out of sync"):
        run_helm("dependency", "build", "shop")
    with pytest.raises(FileProblems):
        resolve("shop", folder)


def test_a_lock_that_helm_wrote_is_accepted(repository, folder):
    """It has the URL in place of the repository's name, and the version without its prefix."""
    run_helm("repo", "add", "ours", repository)
    write_chart("shop", dependencies=[dependency("db", "v1.0.0", "@ours")])
    run_helm("dependency", "update", "shop")
    Path("shop/charts/db-1.0.0.tgz").unlink()

    assert rendered(resolve("shop", folder))["db"] == "1.0.0"


def test_a_chart_that_is_applied_shows_no_credential():
    """Helm's error quotes the value."""
    shop = write_chart("shop")
    write("shop/templates/no.yaml", "{{ fail .Values.token }}")

    with pytest.raises(ProgramFailed, match=r"no\.yaml") as raised:
        render(shop, "default", {"token": PASSWORD}, client=None)
    assert PASSWORD not in str(traceback.format_exception(raised.value))


@pytest.mark.parametrize(
    "template", ["{{ fail .Values.token }}", "{replicas: {{ .Values.token }}}"]
)
def test_the_linter_shows_no_credential(tmp_path, template):
    """Neither Helm's error nor an invalid field is quoted."""
    write_chart("shop")
    write("shop/values.yaml", f"token: {PASSWORD}")
    header = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: a}\nspec: "
    write("shop/templates/no.yaml", header + template)

    done = Home(tmp_path).run("lint", "shop")

    assert "shop" in done.stdout + done.stderr
    assert PASSWORD not in done.stdout + done.stderr


def test_an_outdated_package_is_replaced(repository, folder):
    """This chart has the format of Helm 2."""
    write_chart("shop", apiVersion="v1")
    write(
        "shop/requirements.yaml",
        yaml.safe_dump({"dependencies": [dependency("db", "2.0.0", repository)]}),
    )
    pack(write_chart("db"), "shop/charts/db-1.0.0.tgz")

    assert rendered(resolve("shop", folder))["db"] == "2.0.0"


def test_nested_file_dependencies_are_those_of_each_revision(folder):
    """A package that was built before the change does not hide it."""
    write_chart("shop", dependencies=[dependency("common", "*", "file://../common")])
    write_chart("common", dependencies=[dependency("base", "*", "file://../base")])
    write_chart("base")
    commit()
    run_helm("dependency", "build", "common")
    run_helm("dependency", "build", "shop")
    write_chart("base", "2.0.0")

    (case,) = cases("shop", folder)
    assert (rendered(case.old.chart)["base"], rendered(case.new.chart)["base"]) == (
        "1.0.0",
        "2.0.0",
    )


def test_helm_reads_the_values_as_they_were_given(folder):
    """That holds for UTF-16, for a comma in a path, and for strings that look like other types."""
    write_chart("shop")
    write("shop/templates/deployment.yaml", "values: {{ toJson .Values }}")
    Path("wide.yaml").write_text("a: ü\r\n", encoding="utf-16")
    write("eu,100%.yaml", "b: 1")
    keywords = {"c": ["y", "1e3", "010", "🙂"]}

    options = values.options(folder, ["wide.yaml", "eu,100%.yaml"], keywords)

    output = yaml.safe_load(run_helm("template", "shop", *options))
    assert output["values"] == {"a": "ü", "b": 1, **keywords}


def run_command(tmp_path, *arguments):
    """Runs ``k8sha chart`` in the working directory, and returns its exit code and its record."""
    done = Home(tmp_path).run("chart", *arguments, "--json")
    assert done.code in {0, 1}, done.stdout + done.stderr
    return done.code, Path(json.loads(done.stdout)["record"]).read_text()


@pytest.mark.parametrize("program", [3], indirect=True)
def test_the_command_upgrades_a_chart_of_a_repository(repository, tmp_path):
    """A healthy upgrade passes. Neither the password nor a value is in any report."""
    url = repository.replace("://", f"://{USER}:{PASSWORD}@") + "/private"

    code, _ = run_command(
        tmp_path, "db", "--repo", url, "--version=1.1.0", "--from=1.0.0", "--set=a=a-private-value"
    )

    assert code == 0
    reports = b"".join(contents("k8sha-out").values()).decode()
    assert PASSWORD not in reports
    assert "a-private-value" not in reports


@pytest.mark.parametrize("program", [4], indirect=True)
def test_the_command_upgrades_a_chart_of_a_registry(registry, tmp_path):
    """The changed selector fails."""
    code, record = run_command(tmp_path, f"{registry}/db", "--from=1.1.0")

    assert code == 1
    assert "spec.selector" in record


@pytest.mark.parametrize("program", [4], indirect=True)
def test_the_command_upgrades_only_the_chart_that_a_branch_changed(tmp_path):
    """The changed selector fails."""
    write_chart("charts/shop")
    write_chart("charts/bystander")
    commit()
    git("switch", "--create", "feature")
    write_chart("charts/shop", label="other")
    commit()

    code, record = run_command(tmp_path, "--changed")

    assert code == 1
    assert "spec.selector" in record
    assert "bystander" not in record
