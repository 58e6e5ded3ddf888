"""`k8sha init` writes a test that is true of the repository, and never over a file."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.project.repository import Repository
from pytest_k8sha.core.runtime import processes

TEST = Path("tests/cluster/test_on_kubernetes.py")
PACKAGE = ("--package", "git+https://example.com/pytest-k8sha@v1")


@pytest.fixture(autouse=True)
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty one called `shop`, which is the working folder."""
    folder = tmp_path / "shop"
    folder.mkdir()
    monkeypatch.chdir(folder)
    return folder


def init(*words: str, code: int = 0) -> str:
    done = CliRunner().invoke(app, ["init", *words])
    assert done.exit_code == code, done.output
    return done.output


def deployment(
    image: str = "registry.example.com/shop:1.4", namespace: str = "", **container: Any
) -> dict[str, Any]:
    labels = {"app": "shop"}
    containers = [
        {
            "name": "shop",
            "image": image,
            "ports": [{"name": "http", "containerPort": 8080}],
            **container,
        }
    ]
    spec = {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {}},
    }
    spec["template"]["spec"] = {"containers": containers}
    metadata = {"name": "shop"} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}


def service(*ports: dict[str, Any], namespace: str = "") -> dict[str, Any]:
    metadata = {"name": "web"} | ({"namespace": namespace} if namespace else {})
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": metadata,
        "spec": {"selector": {"app": "shop"}, "ports": ports},
    }


def write(path: str, *objects: Any) -> None:
    file = Path(path)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("\n---\n".join(json.dumps(value) for value in objects))


PROBED = {"readinessProbe": {"httpGet": {"path": "/healthz", "port": "http"}}}


def test_the_test_asks_what_the_kubelet_asks() -> None:
    """The request is that of the readiness probe, by way of the Service that leads there; the image is the one that
    the Dockerfile builds, whatever the tag in the manifests is."""
    write("k8s/shop.yaml", deployment(**PROBED), service({"port": 80, "targetPort": "http"}))
    Path("Dockerfile").touch()
    output = init(*PACKAGE)
    body = TEST.read_text().partition("def ")[2]
    assert body == (
        "test_the_service_answers(cluster, apply):\n"
        '    apply("../../k8s", images=IMAGES)\n'
        '    cluster.wait("deployment/shop")\n'
        '    with cluster.forward("service/web") as url:\n'
        '        assert urllib.request.urlopen(url + "/healthz").status < 400\n'
    )
    assert '"registry.example.com/shop": "shop:dev"' in TEST.read_text()
    assert (
        TEST.with_name("pytest.ini").read_text()
        == "[pytest]\nk8sha_clusters = dev=kind,build=shop:dev=.\n"
    )
    assert output.endswith("next: pytest tests/cluster\n")


def test_without_a_plain_probe_nothing_is_asked() -> None:
    """What answers at / is not known: such a test waits for the workload, and guesses no path."""
    guarded = {
        "httpGet": {
            "path": "/",
            "port": 8080,
            "httpHeaders": [{"name": "Host", "value": "shop.example"}],
        }
    }
    write("k8s.yaml", deployment(readinessProbe=guarded), service({"port": 80}))
    init(*PACKAGE)
    assert "forward" not in TEST.read_text()
    assert 'cluster.wait("deployment/shop")' in TEST.read_text()


def test_a_manifest_without_its_spec_is_left_to_the_server() -> None:
    """What is wrong with it is what the written test will say; a pod without a fixed name is not waited for."""
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"generateName": "shop-"},
        "spec": {"containers": []},
    }
    write(
        "k8s.yaml",
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shop"}, "spec": None},
        pod,
    )
    init(*PACKAGE)
    assert TEST.read_text().count("cluster.wait(") == 1


def test_namespaces_ports_and_services_that_lead_elsewhere() -> None:
    """A namespace that the manifests name and do not have is made; of several ports the probed one is asked, and
    without a Service that leads there the workload itself."""
    ports = {"port": 9090, "targetPort": 9090}, {"port": 80, "targetPort": 8080}
    write(
        "k8s/shop.yaml", deployment(namespace="shop", **PROBED), service(*ports, namespace="shop")
    )
    init("--apply", "k8s/shop.yaml", *PACKAGE)
    text = TEST.read_text()
    assert (
        '[{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}, "../../k8s/shop.yaml"]'
        in text
    )
    assert 'cluster.forward("service/web", 80, namespace="shop")' in text
    TEST.unlink()
    write(
        "k8s/shop.yaml", deployment(namespace="shop", **PROBED), service(ports[0], namespace="shop")
    )
    init(*PACKAGE)
    assert 'cluster.forward("deployment/shop", 8080, namespace="shop")' in TEST.read_text()


@pytest.mark.parametrize(
    ("image", "dockerfile", "built"),
    [
        ("ghcr.io/team/api:2", "services/api/Dockerfile", "api:dev=services/api"),
        ("team/backend", "Dockerfile", ""),
        ("nginx", "api/Dockerfile", ""),
        ("team/main", "api/Dockerfile", "main:dev=api"),
    ],
)
def test_only_an_image_of_the_repository_is_built(image: str, dockerfile: str, built: str) -> None:
    """It has the name of the Dockerfile's folder, or that of its container; a public image is pulled as ever."""
    write("k8s.yaml", deployment(image, name="main"))
    write(dockerfile)
    init(*PACKAGE)
    assert (
        TEST.with_name("pytest.ini")
        .read_text()
        .partition("dev=kind")[2]
        .strip()
        .removeprefix(",build=")
        == built
    )


def test_an_image_that_is_always_pulled_is_named() -> None:
    """The nodes would look for the new build in a registry; the test could only fail."""
    write("k8s.yaml", deployment(imagePullPolicy="Always"))
    assert "imagePullPolicy" not in init(*PACKAGE)
    Path("Dockerfile").touch()
    assert "registry.example.com/shop:1.4 has imagePullPolicy: Always" in init(*PACKAGE)


def test_a_repository_with_a_dockerfile_alone() -> None:
    """The image runs as a pod."""
    Path("Dockerfile").touch()
    init(*PACKAGE)
    assert '"image": "shop:dev"' in TEST.read_text()
    assert 'cluster.wait("pod/shop")' in TEST.read_text()


def test_files_that_exist_stay_as_they_are() -> None:
    """Each is named, and the others are written. A second call changes nothing at all."""
    write("k8s.yaml", deployment())
    TEST.parent.mkdir(parents=True)
    TEST.write_text("mine")
    assert f"exists, and was not changed: {TEST}" in init(*PACKAGE)
    files = {path: path.read_text() for path in Path().rglob("*") if path.is_file()}
    assert TEST.with_name("pytest.ini") in files
    assert "wrote" not in init(*PACKAGE)
    assert {path: path.read_text() for path in Path().rglob("*") if path.is_file()} == files
    assert files[TEST] == "mine"


def test_other_runs_leave_the_tests_out() -> None:
    """A run of the unit tests needs no cluster, and `pytest tests/cluster` has these without the project's own
    settings and fixtures."""
    write("k8s.yaml", deployment())
    Path("pytest.ini").write_text("[pytest]\naddopts = --no-such-option-here\n")
    init(*PACKAGE)
    Path("tests/conftest.py").write_text("import an_application_that_is_not_installed\n")

    def collected(*words: str) -> str:
        argv = [
            sys.executable,
            "-m",
            "pytest",
            "--collect-only",
            "-q",
            "-p",
            "no:cacheprovider",
            *words,
        ]
        return processes.run(argv, timeout=60, check=False).stdout

    assert "test_on_kubernetes.py::test_the_service_starts[dev]" in collected("tests/cluster")
    Path("pytest.ini").write_text("[pytest]\n")
    Path("tests/conftest.py").unlink()
    assert "no tests collected" in collected()


def sources() -> list[str]:
    return [" ".join(map(str, paths)) for paths in Repository.at(Path()).sources]


def test_the_most_suitable_source_comes_first() -> None:
    """Overlays for development before others, and production last. Templates of charts, settings of other programs and
    what tests apply are no manifests; a folder whose files have one object twice is not applied as a whole."""
    write("deploy/dev/shop.yaml", deployment())
    write("deploy/prod/shop.yaml", deployment())
    write("tests/shop.yaml", deployment())
    write("charts/shop/Chart.yaml", {"name": "shop"})
    write("charts/shop/templates/shop.yaml", deployment())
    assert sources() == ["deploy/dev", "deploy/prod", "charts/shop"]
    write("kustomize/overlays/local/kustomization.yaml", {"resources": ["../../base"]})
    write("kustomize/base/kustomization.yaml", {"resources": ["shop.yaml"]})
    assert sources() == ["kustomize/overlays/local", "kustomize/base", "charts/shop"]


def test_manifests_among_other_files_are_applied_together() -> None:
    """A Deployment without the Service and the settings beside it would fail for no fault of its own."""
    write("a-service.yaml", service({"port": 80, "targetPort": "http"}))
    write("deployment.yaml", deployment(**PROBED))
    write("compose.yaml", {"services": {}})
    assert sources() == ["a-service.yaml deployment.yaml"]
    init(*PACKAGE)
    assert 'apply(["../../a-service.yaml", "../../deployment.yaml"])' in TEST.read_text()
    assert 'cluster.forward("service/web")' in TEST.read_text()
    write("staging.yaml", deployment())
    assert sources() == ["deployment.yaml", "staging.yaml"]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ((), "no manifest with a workload, kustomization, Helm chart or Dockerfile"),
        (("--apply", "gone"), "gone: does not exist"),
        (
            ("--apply", "service.yaml"),
            "there is no workload that a test could wait for: 'service.yaml'",
        ),
    ],
)
def test_a_mistake_writes_nothing(words: tuple[str, ...], said: str) -> None:
    """Where there is nothing to test, that is an error and no empty test."""
    write("service.yaml", service({"port": 80}))
    assert said in init(*words, code=2)
    assert [path.name for path in Path().iterdir()] == ["service.yaml"]


def test_a_folder_that_cannot_be_made_is_an_error() -> None:
    """Such as one whose name a file has."""
    write("k8s.yaml", deployment())
    Path("tests").touch()
    assert "test_on_kubernetes.py cannot be written (" in init(*PACKAGE, code=3)


@pytest.mark.parametrize(
    ("mark", "workflow"),
    [(".gitlab-ci.yml", ".gitlab/pytest-k8sha.yml"), ("README", ".github/workflows/cluster.yml")],
)
def test_the_workflow_is_that_of_the_repository(mark: str, workflow: str) -> None:
    """By the files that are there. Lines for a .gitlab-ci.yml that exists are shown, and it stays as it is."""
    write("k8s.yaml", deployment())
    Path(mark).touch()
    output = init(*PACKAGE)
    assert Path(workflow).is_file()
    assert Path(mark).read_text() == ""
    assert ("- local: .gitlab/pytest-k8sha.yml" in output) == (mark == ".gitlab-ci.yml")


WORKFLOW = Path(".github/workflows/cluster.yml")


def test_a_copy_that_came_over_ssh_gets_a_workflow_only_with_package(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A hosted runner has no SSH key. The second command is the remedy."""
    write("k8s.yaml", deployment())
    monkeypatch.setattr(
        "pytest_k8sha.cli.project.init._installed", lambda: "git+ssh://git@example.com/k8sha@abc"
    )

    assert "--package" in init()
    assert not WORKFLOW.exists()

    init(*PACKAGE)
    assert PACKAGE[1] in WORKFLOW.read_text()


@pytest.mark.parametrize(
    ("package", "needs"),
    [
        ("git+ssh://git@example.com/k8sha@v1", {"SSH"}),
        ("pytest_k8sha @ git+ssh://git@example.com/k8sha", {"SSH"}),
        ("git+https://example.com/k8sha@v1", {"K8SHA_TOKEN"}),
        ("https://example.com/k8sha.whl", {"K8SHA_TOKEN"}),
        ("git+https://ci:${{ secrets.K8SHA_TOKEN }}@example.com/k8sha@v1", set()),
        ("git+https://ci:${K8SHA_TOKEN}@example.com/k8sha@v1", set()),
        ("vendor/k8sha.whl", set()),
    ],
)
def test_the_credentials_that_ci_may_need_are_named(package: str, needs: set[str]) -> None:
    """The workflow has the requirement as it was given."""
    write("k8s.yaml", deployment())

    output = init("--package", package)

    assert {word for word in ("SSH", "K8SHA_TOKEN") if word in output} == needs
    assert package in WORKFLOW.read_text()


def test_a_password_is_not_written_into_the_workflow() -> None:
    """The workflow is committed."""
    write("k8s.yaml", deployment())

    output = init("--package", "git+https://ci:hunter2@example.com/k8sha", code=2)

    assert "hunter2" not in output
    assert not WORKFLOW.exists()
