"""`k8sha snapshot` against an API server that fails in ways that a real one cannot be made to."""

from __future__ import annotations

import json
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.kube.transport import retries
from pytest_k8sha.clusters.providers.twin import snapshot_file
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS
from pytest_k8sha.clusters.providers.twin.snapshot import remedy_for
from pytest_k8sha.core.errors import EnvironmentFailure
from tests.beside import served
from tests.unit.clusters.providers.test_twin_snapshots import SNAPSHOT
from tests.unit.clusters.test_recover import kubeconfig

KINDS = {
    "": ["Node", "Pod", "Secret"],
    "apiextensions.k8s.io": ["CustomResourceDefinition"],
    "plain.example.com": ["Widget"],
    "converted.example.com": ["Gadget"],
    "aggregated.example.com": ["Gizmo"],
    "policy": ["PodDisruptionBudget"],
}


def definition(group, strategy):
    (kind,) = KINDS[group]
    names = {"kind": kind, "plural": f"{kind.lower()}s"}
    spec = {"group": group, "scope": "Cluster", "names": names, "versions": [{"name": "v1"}]}
    return {
        "metadata": {"name": f"{names['plural']}.{group}"},
        "spec": {**spec, "conversion": {"strategy": strategy}},
        "status": {"conditions": None, "storedVersions": None},
    }


def documents():
    groups = [{"name": group, "versions": [{"version": "v1"}]} for group in KINDS if group]
    paths = {
        "/version": {"gitVersion": "v1.34.0"},
        "/api": {"versions": ["v1"]},
        "/apis": {"groups": groups},
    }
    for group, kinds in KINDS.items():
        resources = [
            {"name": f"{kind.lower()}s", "kind": kind, "verbs": ["list"]} for kind in kinds
        ]
        paths[f"/apis/{group}/v1" if group else "/api/v1"] = {"resources": resources}
    items = [
        definition("plain.example.com", "None"),
        definition("converted.example.com", "Webhook"),
    ]
    return paths | {"/apis/apiextensions.k8s.io/v1/customresourcedefinitions": {"items": items}}


@pytest.fixture
def snapshot(tmp_path, monkeypatch):
    """Takes a snapshot while requests whose path ends with ``suffix`` fail; with ``for_good``, all later ones too."""
    monkeypatch.setattr(retries, "PAUSES", ())
    monkeypatch.chdir(tmp_path)

    def take(suffix, failure, *, for_good=False):
        failed = []

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                path = self.path.partition("?")[0]
                fault = failure if path.endswith(suffix) or (for_good and failed) else None
                failed.extend(filter(None, [fault]))
                if fault == "closed":
                    return
                body = json.dumps(documents().get(path, {"items": []})).encode()
                self.send_response(fault if isinstance(fault, int) else 200)
                self.send_header("Content-Type", "application/json")
                self.end_headers()
                self.wfile.write(body[:5] if fault == "truncated" else body)

            def log_message(self, *_):
                pass

        with served(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as server:
            config = kubeconfig(tmp_path / "config", f"http://127.0.0.1:{server.server_port}")
            arguments = ["snapshot", "--cluster=prod=context:c", "prod.jsonl"]
            return CliRunner().invoke(app, arguments, env={"KUBECONFIG": str(config)})

    return take


@pytest.mark.parametrize("failure", ["closed", "truncated", 500, 503, 429, 401])
@pytest.mark.parametrize(
    "suffix", ["/version", "/policy/v1", "/pods", "/secrets", "/widgets", "budgets"]
)
def test_a_failed_request_keeps_the_older_file(snapshot, tmp_path, suffix, failure):
    snapshot_file.save(SNAPSHOT, tmp_path / "prod.jsonl")
    done = snapshot(suffix, failure)
    assert done.exit_code == 3, done.output
    assert "rbac" not in done.output
    assert "connection" in done.output or failure == 401
    assert [snapshot_file.load(path) for path in tmp_path.glob("prod*")] == [SNAPSHOT]


@pytest.mark.parametrize(
    ("suffix", "failure", "unread"),
    [
        ("/secrets", 403, "secrets"),
        ("/gadgets", 500, "gadgets.converted.example.com"),
        ("/gadgets", "closed", "gadgets.converted.example.com"),
        ("/aggregated.example.com/v1", 503, "*.aggregated.example.com"),
    ],
)
def test_a_resource_that_fails_alone_is_left_out(snapshot, tmp_path, suffix, failure, unread):
    done = snapshot(suffix, failure)
    assert done.exit_code == 0, done.output
    content = snapshot_file.load(tmp_path / "prod.jsonl")
    assert len(content[DEFINITIONS]) == 2
    assert ("rbac" in remedy_for(content.unread[unread])) == (failure == 403)


def test_a_lost_server_is_not_taken_for_a_webhook(snapshot, tmp_path, monkeypatch):
    monkeypatch.delitem(KINDS, "policy")
    assert snapshot("/gadgets", 503, for_good=True).exit_code == 3
    assert not list(tmp_path.glob("prod*"))


@pytest.mark.parametrize("limit", ["MAX_FILE_BYTES", "MAX_OBJECTS", "MAX_OBJECT_BYTES"])
def test_a_file_beyond_a_limit_is_not_saved(tmp_path, monkeypatch, limit):
    monkeypatch.setattr(snapshot_file, limit, 1)
    with pytest.raises(EnvironmentFailure):
        snapshot_file.save(SNAPSHOT, tmp_path / "prod.jsonl")
    assert not list(tmp_path.iterdir())


def test_a_note_can_quote_any_name(tmp_path):
    snapshot_file.save(
        replace(SNAPSHOT, notes=["differs: a\n\x1bb" + "c" * 5000]), tmp_path / "prod.jsonl"
    )
    assert snapshot_file.load(tmp_path / "prod.jsonl").notes[0].startswith("differs: a b")
