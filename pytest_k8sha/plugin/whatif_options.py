"""Declares and reads the options of rehearsals on a copy of a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.whatif.selection import WhatIf


def add_options(group: pytest.OptionGroup) -> None:
    group.addoption(
        "--k8sha-whatif",
        action="store_true",
        help="on a copy of each cluster, lose every zone and every node in turn, and drain all nodes as an upgrade "
        "does; the cluster itself is only read",
    )
    group.addoption(
        "--k8sha-rehearse-patches",
        action="store_true",
        help="with --k8sha-whatif: after the checks, apply their patches to a copy, and withhold those that fail there",
    )
    group.addoption(
        "--k8sha-rehearse-suggestions",
        action="store_true",
        help="with --k8sha-rehearse-patches: rehearse the patches of suggestions too, not only those of problems",
    )
    for action in ("lose", "drain"):
        text = (
            f"on a copy, {action} the nodes that match, such as zone=eu-1a or pool=blue; repeatable"
        )
        group.addoption(
            f"--k8sha-{action}", action="append", default=[], metavar="SELECTOR", help=text
        )

    group.addoption(
        "--k8sha-change",
        metavar="DIR",
        help="apply these rendered manifests to a copy, with pruning",
    )
    group.addoption(
        "--k8sha-base", metavar="DIR", help="the rendered manifests before --k8sha-change"
    )
    group.addoption(
        "--k8sha-upgrade",
        metavar="VERSION",
        help="check an upgrade to this minor version, such as 1.36",
    )
    group.addoption(
        "--k8sha-dependencies",
        action="append",
        default=[],
        metavar="RUN",
        help="the record of a fault search, or its folder, which says which calls are optional; repeatable",
    )
    group.addoption(
        "--k8sha-standby",
        action="append",
        default=[],
        metavar="STANDBY[=PRIMARY]",
        help="this cluster takes over the workloads of the other one if that is lost; repeatable",
    )
    text = "ask this registry whether the running images still exist; `all` asks every registry; repeatable"
    group.addoption(
        "--k8sha-check-registry", action="append", default=[], metavar="HOST", help=text
    )


def read(config: pytest.Config) -> WhatIf | None:
    """Returns what to rehearse, or None if no option asks for a rehearsal. Raises `K8shaError`."""
    from pytest_k8sha.whatif.selection import WhatIf

    option = config.option
    folder = config.invocation_params.dir
    selection = WhatIf(
        lose=tuple(option.k8sha_lose),
        drain=tuple(option.k8sha_drain),
        change=folder / option.k8sha_change if option.k8sha_change else None,
        base=folder / option.k8sha_base if option.k8sha_base else None,
        upgrade=option.k8sha_upgrade or "",
        dependencies=tuple(folder / path for path in option.k8sha_dependencies),
    )
    selection.validate()
    if selection.dependencies:
        from pytest_k8sha.results.dependencies import searched

        searched.read(selection.dependencies)  # raises before a cluster is created

    if option.k8sha_whatif or selection != WhatIf():
        return selection
    return None
