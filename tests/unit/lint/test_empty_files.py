"""A file in which nothing can be checked, as after a failed export, never passes."""

import json
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from pytest_k8sha import Judge, Verdict
from pytest_k8sha.checks.availability.networking.proxy_configuration import judge_files
from pytest_k8sha.cli.app import app
from pytest_k8sha.systems.haproxy.text_formats import FORMAT
from tests.load_balancer_samples import GOOD

EMPTY = {
    "no bytes": b"",
    "white space": b" \r\n\t\n",
    "comments": b"# global\n  # vrrp_instance API {\n",
    "byte order mark": b"\xef\xbb\xbf",
    "byte order mark of UTF-16": b"\xff\xfe",
    "an error message": b'Error from server (NotFound): configmaps "proxy" not found\n',
}


def lint(*paths):
    result = CliRunner().invoke(app, ["lint", "--format", "json", *map(str, paths)])
    data = json.loads(result.stdout)
    return result.exit_code, [entry["name"] for entry in data["skipped"]], data["findings"]


@pytest.mark.parametrize("name", ["haproxy.cfg", "keepalived.conf"])
@pytest.mark.parametrize("content", EMPTY.values(), ids=EMPTY)
def test_nothing_is_checked_in_a_file_without_a_section(tmp_path, name, content):
    (tmp_path / name).write_bytes(content)
    assert lint(tmp_path / name) == (5, [str(tmp_path / name)], [])


def test_a_file_whose_content_is_in_other_files_is_not_checked(tmp_path):
    (tmp_path / "keepalived.conf").write_text("global_defs {\n}\ninclude conf.d/*.conf\n")
    assert lint(tmp_path) == (5, [str(tmp_path / "keepalived.conf")], [])


def test_an_empty_file_is_named_beside_a_good_one(tmp_path):
    (tmp_path / "haproxy.cfg").write_text(GOOD["haproxy.cfg"])
    (tmp_path / "keepalived.conf").touch()
    assert lint(tmp_path) == (0, [str(tmp_path / "keepalived.conf")], [])


def test_an_empty_key_of_a_config_map_is_not_checked(tmp_path):
    manifest = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "proxy"},
        "data": {"haproxy.cfg": "\n"},
    }
    (tmp_path / "proxy.json").write_text(json.dumps(manifest))
    assert lint(tmp_path) == (5, ["haproxy.cfg in ConfigMap proxy", "ConfigMap default/proxy"], [])


@pytest.mark.parametrize(
    "content", [b"", b"# later\n", b"\xef\xbb\xbf", b"apiVersion: v1\nkind: List\nitems: []\n"]
)
@pytest.mark.parametrize(
    ("command", "code"), [("lint", 5), ("chaos lint", 5), ("bcp check", 2), ("drill check", 2)]
)
def test_no_command_accepts_an_empty_yaml_file(tmp_path, command, code, content):
    (tmp_path / "input.yaml").write_bytes(content)
    assert (
        CliRunner().invoke(app, [*command.split(), str(tmp_path / "input.yaml")]).exit_code == code
    )


@pytest.mark.parametrize(
    ("data", "verdict"),
    [
        ({"haproxy.cfg": "# exported\n"}, Verdict.INCONCLUSIVE),
        ({"haproxy.cfg": GOOD["haproxy.cfg"], "haproxy-extra.cfg": ""}, Verdict.PASSED),
        ({"haproxy.cfg": "{{ .Values.config }}"}, Verdict.NOT_EVALUATED),
    ],
)
def test_the_check_of_a_cluster_does_not_pass_an_empty_file(data, verdict):
    config_map = {
        "kind": "ConfigMap",
        "metadata": {"name": "proxy", "namespace": "lb"},
        "data": data,
    }
    pod = {"containers": [{"image": "haproxy:3"}], "volumes": [{"configMap": {"name": "proxy"}}]}
    cluster, judge = Mock(), Judge()
    cluster.snapshot.list.return_value = [
        {"metadata": config_map["metadata"], "spec": {"template": {"spec": pod}}}
    ]
    cluster.resource().find.return_value = config_map
    judge_files(cluster, [], judge, FORMAT, warnings=())
    assert [finding.verdict for finding in judge.findings] == [verdict]


@pytest.mark.parametrize("key", ["annual_drills", "improvements", "incidents"])
def test_nothing_is_checked_in_a_continuity_file_with_an_empty_list(tmp_path, key):
    (tmp_path / "plan.yaml").write_text(f"{key}: []\n")
    assert CliRunner().invoke(app, ["bcp", "check", str(tmp_path / "plan.yaml")]).exit_code == 5


def test_a_list_with_null_items_is_treated_like_an_empty_list(tmp_path):
    file = tmp_path / "jobs.yaml"
    file.write_text("{apiVersion: batch/v1, kind: JobList, metadata: {}, items: []}")
    expected = lint(tmp_path)

    file.write_text("{apiVersion: batch/v1, kind: JobList, metadata: {}, items: null}")

    assert lint(tmp_path) == expected
