"""Checks the configuration of the Keepalived workloads of a cluster. Read-only."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking.proxy_configuration import judge_files
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.extension import Cause, check
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.systems.keepalived.text_formats import FORMAT

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge


@check(
    "AVL-KPL-001",
    "Each keepalived.conf in a ConfigMap moves its address away from a failed proxy",
    severity="high",
    impact="observe",
    why="By default, Keepalived moves an address only when the host or Keepalived itself fails.",
    remedy="Track the proxy with a vrrp_script that has no weight, and use the same router id on all hosts.",
    controls=REDUNDANCY,
    causes=[
        Cause("keepalived-misconfigured", "loss", "{object} {does|do} not move the virtual address")
    ],
    reads=permissions.WORKLOADS,
)
def check_configuration(cluster: ConnectedCluster, namespaces: list[str], judge: Judge) -> None:
    """The check applies the linter's rules to the file of a Keepalived that runs in a Deployment,
    DaemonSet or StatefulSet. It fails on errors, and on an address that does not depend on the
    proxy. A keepalived.conf with `include`, `@HOST` or `$NAME=` lines is inconclusive.

    An empty file is inconclusive. A file that is a template, and a ConfigMap that does not exist,
    are listed as skipped.
    """
    warnings = {"nothing-tracked", "weight-without-preemption"}
    judge_files(cluster, namespaces, judge, FORMAT, warnings)


CHECKS = [check_configuration]
