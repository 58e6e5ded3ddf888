"""`k8sha install` and the Helm chart. tests/kind/examples/test_nightly_job.py runs what they print."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.runtime import processes

CHART = Path(__file__).parents[3] / "templates" / "chart"
FILES = {
    "fleet.yaml": "clusters: {eu: {provider: context}}\n",
    "local.yaml": "clusters: {eu: {provider: local}}\n",
    "mapped.yaml": "clusters: {eu: {provider: context, tenants: [{model: existing, mapping: tenants.yaml}]}}\n",
    "tenants.yaml": "tenants: [{name: a, namespaces: [a], personas: {dev: {user: ann}}}]\n",
    "logins.yaml": "tenants: [{name: a, namespaces: [a], personas: {dev: {kubeconfig: dev.yaml}}}]\n",
    "inline.yaml": "clusters: {eu: {provider: context, tenants: "
    "[{model: existing, name: a, personas: {dev: {kubeconfig: dev.yaml}}}]}}\n",
}
CREDENTIALS = [
    ("dev.yaml", "users:\n- name: dev\n  user:\n    token: canary\n"),
    ("dev.yaml", "user:\r  token: kubeconfig-u-1:canary\r\n"),
    ("dev.yaml", "user:\n  token: >-\n    canary\n"),
    ("dev.json", '{"users": [{"user": {"client-key-data": "canary"}}]}'),
    ("dev.yaml", "exec:\n  env:\n  - name: AWS_SECRET_ACCESS_KEY\n    value: canary\n"),
    ("plan.yaml", "url: postgres://app:canary@db/orders\n"),
    ("client.txt", "-----BEGIN PRIVATE KEY-----\ncanary\n-----END PRIVATE KEY-----\n"),
    ("token", "canary\n"),
]
REFERENCES = "prometheus_token: env:METRICS_TOKEN\ntokenFile: token\npassword: file:/config/db\nmountToken: false\n"
HELM = ["helm", "template", "k8sha", CHART, "--kube-version=1.34.0"]
needs_helm = pytest.mark.skipif(
    not shutil.which("helm"), reason="there is no helm on PATH; `ci/tools` gets it from conda-forge"
)


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).write_text(text)


def printed(line: str) -> str:
    done = CliRunner().invoke(app, line.split())
    assert done.exit_code == 0, done.output
    return done.stdout


def by_kind(text: str) -> dict[str, Any]:
    return {
        obj["kind"]: obj for obj in yaml.safe_load_all(text) if obj and obj["kind"] != "Namespace"
    }


def test_the_job_impersonates_only_the_personas_of_a_mapping() -> None:
    """Without one it impersonates no user, and with a fleet it has no role at all."""
    assert "impersonate" not in printed("install")
    rules = by_kind(printed("install --tenants tenants.yaml"))["ClusterRole"]["rules"]
    assert [r["resourceNames"] for r in rules if "impersonate" in r["verbs"]] == [
        ["ann"],
        ["system:authenticated"],
    ]
    assert "ClusterRole" not in printed("install --fleet mapped.yaml --file tenants.yaml")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--schedule", "0 25 * * *"], "invalid schedule"),
        (["--schedule", "0 2 30 2 *"], "never occurs"),
        (["--namespace", "kube-system"], "restrict the pods"),
        (["--shards", "4"], "--fleet and --bucket"),
        (["--fleet", "local.yaml"], "the job cannot create one"),
        (["--fleet", "mapped.yaml"], "add them with --file"),
        (["--", "--push", "https://me:canary@example.com"], "$(KEY)"),
        (["--", "--paralel", "2"], "--parallel"),
        (["--", "--notify", "https://example.com/secret"], "K8SHA_NOTIFY"),
        (["--", "--notify-team", "data=https://example.com/secret"], "TEAM=env:KEY"),
        (["--", "--notify-team", "https://example.com/secret?a=b"], "TEAM=RECEIVER"),
        (["--", "--team-label", "team=data"], "is not a label key"),
    ],
)
def test_mistakes_show_before_the_first_night(options: list[str], message: str) -> None:
    """No manifest is printed."""
    done = CliRunner().invoke(app, ["install", *options])
    assert (done.exit_code, done.stdout) == (2, "")
    assert message in done.output


@needs_helm
@pytest.mark.parametrize(
    ("options", "values"),
    [
        ("", ""),
        (
            "-- --push=https://me:$(KEY)@example.com",
            "--set args={--push=https://me:$(KEY)@example.com}",
        ),
        ("--file refs.yaml", r"--set-file files.refs\.yaml=refs.yaml"),
        ("--openshift", "--set openshift=true"),
        ("--schedule=@hourly", "--set schedule=@hourly"),
        (
            "-- --team-label=squad --team-pages --notify-team=data=env:DATA_URL --team-link=https://example.com/x",
            "--set teamLabels={squad},teamPages=true,teamReceivers.data=DATA_URL,teamLink=https://example.com/x",
        ),
        (
            "--tenants tenants.yaml",
            r"--set-file files.tenants\.yaml=tenants.yaml --values role.yaml",
        ),
        (
            "--fleet fleet.yaml --shards 4 --bucket s3://b/p --metrics-port 9464 -- --keep=7",
            r"--set-file files.fleet\.yaml=fleet.yaml --set shards=4,bucket=s3://b/p,metricsPort=9464,args={--keep=7}",
        ),
    ],
)
def test_the_chart_renders_the_same_objects(options: str, values: str) -> None:
    """Field by field. In addition, the chart keeps Helm from deleting the records."""
    Path("refs.yaml").write_text(REFERENCES)
    Path("role.yaml").write_text(printed("rbac --tenants tenants.yaml"))
    command = [
        "helm",
        "template",
        "k8sha",
        CHART,
        "--namespace=k8sha",
        "--kube-version=1.34.0",
        *values.split(),
    ]
    expected = by_kind(printed(f"install --prerequisites {options}"))
    expected |= by_kind(printed(f"install {options}"))
    if "--bucket" not in options:
        claim = expected["PersistentVolumeClaim"]
        claim["metadata"]["annotations"] = {"helm.sh/resource-policy": "keep"}

    assert by_kind(processes.run(command, timeout=120).stdout) == expected


def test_deleting_the_manifests_of_the_job_keeps_the_records() -> None:
    """The claim, and the namespace that it would be deleted with, are printed separately."""
    of_job, prerequisites = (
        {obj["kind"] for obj in yaml.safe_load_all(printed(command))}
        for command in ("install", "install --prerequisites")
    )

    assert prerequisites == {"Namespace", "PersistentVolumeClaim"}
    assert "CronJob" in of_job
    assert of_job.isdisjoint(prerequisites)


def test_the_volume_grows_with_the_fleet() -> None:
    Path("two.yaml").write_text("clusters: {eu: {provider: context}, us: {provider: context}}")

    claim = by_kind(printed("install --prerequisites --fleet two.yaml"))["PersistentVolumeClaim"]

    assert claim["spec"]["resources"]["requests"] == {"storage": "10Gi"}


@pytest.mark.parametrize(
    ("options", "retention"),
    [
        ([], ["--keep=500"]),
        (["--schedule=@weekly"], ["--keep=500"]),
        (["--schedule=0 */6 * * *"], []),
        (["--schedule=0 2,14 * * *"], []),
        (["--schedule=@hourly"], []),
        (["--bucket=s3://b/p"], []),
    ],
)
def test_the_job_deletes_no_night_of_the_last_year(
    options: list[str], retention: list[str]
) -> None:
    done = CliRunner().invoke(app, ["install", *options])

    pod = by_kind(done.stdout)["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    arguments = pod["containers"][0]["args"]
    assert [argument for argument in arguments if argument.startswith("--keep")] == retention


@pytest.mark.parametrize(
    ("options", "ids"), [("", {"runAsUser", "runAsGroup", "fsGroup"}), ("--openshift", set())]
)
def test_openshift_assigns_the_ids(options: str, ids: set[str]) -> None:
    """Its default SecurityContextConstraints refuse ids outside the namespace's range."""
    job = by_kind(printed(f"install {options}"))["CronJob"]["spec"]["jobTemplate"]["spec"]

    assert job["template"]["spec"]["securityContext"].keys() == {
        "runAsNonRoot",
        "seccompProfile",
        *ids,
    }


@pytest.mark.parametrize("options", ["--tenants logins.yaml", "--fleet inline.yaml"])
def test_the_kubeconfig_of_a_persona_comes_from_a_secret(options: str) -> None:
    """It need not exist on this machine. The printed command creates the Secret that the pod mounts."""
    done = CliRunner().invoke(app, ["install", *options.split()])

    pod = by_kind(done.stdout)["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    (config,) = (volume for volume in pod["volumes"] if volume["name"] == "config")
    secret = config["projected"]["sources"][1]["secret"]["name"]
    assert f"create secret generic {secret} --from-file=dev.yaml" in done.stderr


@pytest.mark.parametrize(("name", "text"), CREDENTIALS)
def test_a_file_with_a_credential_is_refused(name: str, text: str) -> None:
    Path(name).write_text(text)

    done = CliRunner().invoke(app, ["install", "--file", name])

    assert (done.exit_code, done.stdout) == (2, "")
    assert "canary" not in done.output


@needs_helm
@pytest.mark.parametrize(
    "values",
    [
        *({"files": {name: text}} for name, text in CREDENTIALS),
        {"args": ["--notify", "https://example.com/canary"]},
        {"args": ["--push=https://me:canary@example.com"]},
    ],
)
def test_the_chart_refuses_a_credential(values: dict[str, Any]) -> None:
    Path("values.yaml").write_text(yaml.safe_dump(values))

    done = processes.run([*HELM, "--values=values.yaml"], timeout=120, check=False)

    assert (done.code, done.stdout) == (1, "")
    assert "Secret k8sha" in done.stderr
    assert "canary" not in done.stderr


@pytest.mark.parametrize(
    "arguments",
    [
        "--bucket s3://me:canary@records/eu",
        "--bucket s3://me:canary/1@records/eu",
        "-- --push me:canary@gateway:9091",
        "-- --push=me:canary@gateway",
        "-- --link https://example.com/report?sig=canary",
    ],
)
def test_an_address_with_a_credential_is_refused(arguments: str) -> None:
    done = CliRunner().invoke(app, ["install", *arguments.split()])

    assert (done.exit_code, done.stdout) == (2, "")
    assert "canary" not in done.output
