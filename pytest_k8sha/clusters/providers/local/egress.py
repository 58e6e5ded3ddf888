"""The flags that keep the control plane of a sealed cluster from acting outside the cluster."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path

BINDER = "persistentvolume-binder"
VOLUME_CONTROLLERS = (BINDER, "persistentvolume-expander", "attachdetach")
"""Their volume plugins delete hostPath directories on this machine, and connect to storage systems."""

_WEBHOOK_PLUGINS = ("MutatingAdmissionWebhook", "ValidatingAdmissionWebhook")
_NOWHERE = {
    "proxyProtocol": "HTTPConnect",
    "transport": {"uds": {"udsName": "/dev/null/no-egress-from-a-copy"}},
}
_EGRESS = {
    "apiVersion": "apiserver.k8s.io/v1beta1",
    "kind": "EgressSelectorConfiguration",
    "egressSelections": [
        {"name": name, "connection": _NOWHERE} for name in ("cluster", "controlplane")
    ],
}
"""Routes the API server's connections to webhooks, aggregated APIs, nodes and pods to a socket that cannot exist."""


def api_server_flags(folder: Path, current: Mapping[str, object]) -> dict[str, str]:
    """Returns the flags that seal an API server that has the ``current`` flags. Writes a file to ``folder``."""
    file = folder / "egress.json"
    if not file.exists():  # the API server of another member may be reading it
        file.write_text(json.dumps(_EGRESS))

    # Webhooks are skipped, because one that cannot be reached would reject every request.
    enabled = _entries(current, "enable-admission-plugins")
    still_enabled = [name for name in enabled if name not in _WEBHOOK_PLUGINS]
    disabled = dict.fromkeys([*_entries(current, "disable-admission-plugins"), *_WEBHOOK_PLUGINS])
    return {
        "egress-selector-config-file": str(file),
        "enable-admission-plugins": ",".join(still_enabled),
        "disable-admission-plugins": ",".join(disabled),
    }


def controller_manager_flags(current: Mapping[str, object]) -> dict[str, str]:
    """Returns the flags that disable the `VOLUME_CONTROLLERS`."""
    disabled = [f"-{name}" for name in VOLUME_CONTROLLERS]
    controllers = dict.fromkeys([*disabled, *_entries(current, "controllers")])
    return {"controllers": ",".join(controllers)}


def _entries(flags: Mapping[str, object], name: str) -> list[str]:
    value = str(flags.get(name) or "")
    return [entry for entry in value.split(",") if entry]
