"""The rules for load balancers, addresses, DNS and Consul: silent on good input, and each finds its one change."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks import mutants
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems import keepalived
from tests.load_balancer_samples import CHANGES, GOOD, changed

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.lint.engine.finding import LintFinding


def findings(texts: dict[str, str]) -> list[LintFinding]:
    result = lint(files.Texts([files.Text(name, text) for name, text in texts.items()]))
    assert [entry for entry in result.unknown if not entry[0].startswith("AVL")] == []
    return [finding for finding in result.findings if not finding.rule.id.startswith("AVL")]


def test_good_input_has_no_findings() -> None:
    assert findings(GOOD) == []


@pytest.mark.parametrize(
    ("expected", "name", "edits"),
    [(c[0], c[1], c[2:]) for c in CHANGES],
    ids=[c[0] for c in CHANGES],
)
def test_one_change_gives_one_finding(expected: str, name: str, edits: tuple[str, ...]) -> None:
    summaries = {
        f"{f.rule.id} {f.severity} {f.code.partition(':')[0]}"
        for f in findings(changed(name, *edits))
    }
    assert summaries == ({expected} if expected.startswith(("LNT", "TEN", "FLT")) else set())


def test_a_file_in_a_config_map_has_the_line_of_the_manifest() -> None:
    text = changed("haproxy.cfg", "default_backend api-servers", "default_backend api")[
        "haproxy.cfg"
    ]
    block = "".join(f"    {line}\n" for line in text.splitlines())
    manifest = f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: proxy}}\ndata:\n  proxy.txt: |\n{block}"
    (finding,) = findings({"proxy.yaml": manifest})
    assert manifest.split("\n")[finding.line - 1].strip() == "default_backend api"


def test_a_folder_includes_the_files_of_the_hosts(tmp_path: Path) -> None:
    for host in ("lb1", "lb2"):
        (tmp_path / host).mkdir()
        (tmp_path / host / "keepalived.conf").write_text(
            GOOD[f"keepalived-{host}.conf"].replace(" 51", f" 5{host[2]}")
        )
    (tmp_path / "nginx.conf").write_text("not: [yaml\n")
    result = lint(files.read([tmp_path]))
    assert [(f.path, f.code) for f in result.findings] == [
        (str(tmp_path / "lb2" / "keepalived.conf"), "two-holders:virtual_router_id")
    ]


def test_a_good_file_alone_counts_as_checked_and_a_template_does_not() -> None:
    for name in ("haproxy.cfg", "kubeadm.yaml"):
        assert lint(files.Texts([files.Text(name, GOOD[name], explicit=False)])).exit_code == 0
    result = lint(
        files.Texts(
            [files.Text("haproxy.cfg", "{% for s in servers %}\nlisten {{ s }}\n{% endfor %}")]
        )
    )
    assert (result.exit_code, [entry.name for entry in result.skipped]) == (5, ["haproxy.cfg"])


def test_configuration_that_is_written_like_yaml_is_found_between_documents() -> None:
    text = (
        f"{GOOD['kubeadm.yaml']}---\nvrrp_instance api:\n  virtual_router_id "
        "51\n  virtual_ipaddress:\n    10.0.0.9\n"
    )
    lines = text.split("\n")
    assert [(f.code, lines[f.line - 1]) for f in findings({"notes.yaml": text})] == [
        ("yaml-syntax", "vrrp_instance api:"),
        ("nothing-tracked", "vrrp_instance api:"),
    ]


def test_no_finding_quotes_a_password() -> None:
    texts = changed(
        "keepalived-lb1.conf", "advert_int 1", "authentication { auth_pass hunter2hunter2 }"
    )
    results = findings(texts)
    assert results
    assert [f for f in results if "hunter2" in f"{f.message}{f.remedy}"] == []


def test_two_kubeadm_clusters_may_share_their_ranges() -> None:
    west = GOOD["kubeadm.yaml"].replace("clusterName: east", "clusterName: west")
    results = findings({"east.yaml": GOOD["kubeadm.yaml"], "west.yaml": west})
    assert [(f.path, f.severity, f.code) for f in results] == [
        ("west.yaml", "note", "clusters-overlap")
    ]


def test_one_name_in_a_federated_template_would_lead_to_one_cluster() -> None:
    metadata = "    metadata: {annotations: {external-dns.alpha.kubernetes.io/hostname: web.example.com}}\n"
    results = findings(
        {"services.yaml": GOOD["services.yaml"].partition("  overrides:")[0] + metadata}
    )
    assert [(f.severity, f.code) for f in results if f.rule.id == "LNT-061"] == [
        ("warning", "record-contested"),
        ("note", "default-ttl"),
    ]


def test_the_linter_finds_each_mutant_of_the_trial(tmp_path: Path) -> None:
    hosts = keepalived.SYSTEM.fixtures / "hosts"
    assert lint(files.read([hosts])).findings == []
    for mutant in mutants.load(
        [keepalived.SYSTEM.fixtures / "mutants" / "virtual-address"]
    ).values():
        for path in hosts.iterdir():
            (tmp_path / path.name).write_text(path.read_text())
        for edit in mutant.spoil:
            edit.apply(tmp_path)
        assert [finding.rule.id for finding in lint(files.read([tmp_path])).findings] == [
            "LNT-059"
        ], mutant.name


@given(st.data())
def test_shuffled_lines_never_crash_the_linter(data: st.DataObject) -> None:
    name = data.draw(st.sampled_from(["haproxy.cfg", "keepalived-lb1.conf"]))
    parts = [
        *GOOD[name].split("\n"),
        *GOOD[name].split(),
        "{",
        "}",
        "from",
        '"',
        "vrrp_instance a:",
    ]
    text = "\n".join(data.draw(st.lists(st.sampled_from(parts), max_size=25)))
    result = lint(
        files.Texts(
            [files.Text(name, text), files.Text("keepalived.conf", GOOD["keepalived-lb2.conf"])]
        )
    )
    assert all(f.line <= text.count("\n") + 1 for f in result.findings if f.path == name)


@pytest.mark.parametrize("value", [7, "text", ["text"], {"key": 1}])
@pytest.mark.parametrize("name", [name for name in GOOD if name.endswith(".yaml")])
def test_a_custom_resource_of_any_shape_is_no_crash(name: str, value: object) -> None:
    documents = [obj for obj in yaml.safe_load_all(GOOD[name]) if "." in obj["apiVersion"]]
    for obj in documents:
        spec = obj.get("spec", obj)
        spec.update(dict.fromkeys(spec.keys() - {"apiVersion", "kind", "metadata"}, value))
    assert lint(files.Texts([files.Text(name, yaml.safe_dump_all(documents))])).exit_code in {
        0,
        1,
        5,
    }


@pytest.mark.parametrize("name", ["haproxy.cfg", "keepalived-lb1.conf"])
@pytest.mark.parametrize(
    ("newline", "encoding", "count"),
    [("\r", "utf-8", 1), ("\n", "utf-8-sig", 1), ("\n", "utf-16", 1), ("\r\n", "utf-8", 0)],
)
def test_an_encoding_that_the_program_misreads(
    tmp_path: Path, name: str, newline: str, encoding: str, count: int
) -> None:
    """Both programs accept CRLF, but neither CR alone nor a byte order mark."""
    (tmp_path / name).write_text(f"# Zürich\n{GOOD[name]}", encoding=encoding, newline=newline)
    assert [finding.code for finding in lint(files.read([tmp_path])).findings] == [
        "file-encoding"
    ] * count
