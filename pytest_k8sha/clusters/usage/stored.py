"""Converts usage to and from JSON, for snapshot files and twins."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated, Any

from pydantic import BaseModel, Field

from pytest_k8sha.clusters.usage.model import NOT_RECORDED, Amount, ControlPlaneUsage, Peaks, Usage
from pytest_k8sha.core import files
from pytest_k8sha.core.text import one_line

_MAX_TEXT = 1000
_Text = Annotated[str, Field(pattern=r"^[^\x00-\x1f\x7f-\x9f]*$", max_length=_MAX_TEXT)]
_Number = Annotated[float, Field(ge=0, le=1e30)]
_Amount = tuple[_Number, _Number]
_Days = Annotated[tuple[_Number | None, ...], Field(max_length=31)]


class StoredUsage(BaseModel):
    """The form of `Usage` in a file, which is not trusted. A pod's key is ``NAMESPACE/NAME``."""

    containers: dict[str, dict[str, _Amount]] = {}
    nodes: dict[str, _Amount] = {}
    unavailable: _Text = ""
    nodes_unavailable: _Text = ""
    peaks: dict[str, dict[str, _Days]] = {}
    peak_days: int = Field(default=0, ge=0, le=31)
    peaks_unavailable: _Text = Peaks.unavailable
    etcd_size: _Number | None = None
    etcd_unavailable: _Text = ControlPlaneUsage.etcd_unavailable
    etcd_quota: _Number | None = None
    service_ranges: tuple[_Text, ...] = ()
    pod_ranges: tuple[_Text, ...] = ()

    def usage(self) -> Usage:
        containers = {}
        for key, amounts in self.containers.items():
            namespace, _, pod = key.partition("/")
            containers[namespace, pod] = {name: Amount(*pair) for name, pair in amounts.items()}

        return Usage(
            containers,
            {name: Amount(*pair) for name, pair in self.nodes.items()},
            self.unavailable or ("" if containers else NOT_RECORDED.unavailable),
            self.nodes_unavailable,
            Peaks(self.peaks, self.peak_days, self.peaks_unavailable),
            ControlPlaneUsage(
                self.etcd_size,
                self.etcd_unavailable,
                self.etcd_quota,
                self.service_ranges,
                self.pod_ranges,
            ),
        )


def as_dict(usage: Usage) -> dict[str, Any]:
    """Returns what `StoredUsage` reads."""
    return {
        "containers": {"/".join(pod): _pairs(amounts) for pod, amounts in usage.containers.items()},
        "nodes": _pairs(usage.nodes),
        "unavailable": _text(usage.unavailable),
        "nodes_unavailable": _text(usage.nodes_unavailable),
        "peaks": usage.peaks.series,
        "peak_days": usage.peaks.days,
        "peaks_unavailable": _text(usage.peaks.unavailable),
        "etcd_size": usage.control_plane.etcd_size,
        "etcd_unavailable": _text(usage.control_plane.etcd_unavailable),
        "etcd_quota": usage.control_plane.etcd_quota,
        "pod_ranges": usage.control_plane.pod_ranges,
        "service_ranges": usage.control_plane.service_ranges,
    }


def save(usage: Usage, path: Path) -> None:
    files.write(path, json.dumps(as_dict(usage)).encode(), mode=0o600)


def load(path: Path) -> Usage:
    try:
        return StoredUsage.model_validate_json(path.read_bytes()).usage()
    except OSError, ValueError:  # the twin was created without usage
        return NOT_RECORDED


def _pairs(amounts: dict[str, Amount]) -> dict[str, tuple[float, float]]:
    return {name: (amount.cpu, amount.memory) for name, amount in amounts.items()}


def _text(text: str) -> str:
    return one_line(text)[:_MAX_TEXT]
