# ruff: noqa: ARG002
"""A project's provider, whose clusters have no API behind them, and a hook that keeps every verdict."""

import json
from pathlib import Path

from pydantic import BaseModel, ConfigDict

from pytest_k8sha import Impact
from pytest_k8sha.clusters.providers.base import ClusterState

HERE = Path(__file__).parent
CONFIG = {
    "apiVersion": "v1",
    "kind": "Config",
    "current-context": "c",
    "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
    "clusters": [{"name": "c", "cluster": {"server": "http://127.0.0.1:9"}}],
    "users": [{"name": "u", "user": {}}],
}


class PaperOptions(BaseModel):
    model_config = ConfigDict(extra="forbid")

    sheets: int = 1


class Paper:
    name = "paper"
    options = PaperOptions

    def create(self, request):
        request.progress(f"folding {request.options.sheets} sheets")
        kubeconfig = request.place / "kubeconfig"
        kubeconfig.write_text(json.dumps(CONFIG))
        return ClusterState(
            name=request.name,
            provider=self.name,
            place=str(request.place),
            kubeconfig=str(kubeconfig),
            made=True,
            ceiling=Impact.DISRUPT,
            options=request.options.model_dump(mode="json"),
        )

    def delete(self, state):
        (HERE / f"{state.name}.deleted").write_text(str(state.options["sheets"]))

    def alive(self, state):
        return True

    def gone(self, state):
        return True

    def capabilities(self, state):
        return {"nodes:real": "it says so"}

    def logs(self, state):
        return {}

    def faults(self, state):
        return None

    def issuer(self, state):
        return None

    def etcd(self, state):
        return None

    def listeners(self, state):
        return ()

    def storage(self, state):
        return None

    def dial(self, state, address, port):
        return address, port


def pytest_k8sha_providers(config):
    return [Paper()]


def pytest_k8sha_result(result):
    with (HERE / "verdicts.txt").open("a") as file:
        file.write(
            f"{result['check'] or result['nodeid'].partition('::')[2]}: {result['verdict']}\n"
        )
