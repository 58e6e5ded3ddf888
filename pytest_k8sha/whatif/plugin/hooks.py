"""The pytest plugin of the rehearsals. Every pytest run imports this module, so it imports almost nothing."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.whatif.selection import WhatIf


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("k8sha")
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


def pytest_k8sha_whatif(config: pytest.Config) -> WhatIf | None:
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


def pytest_k8sha_activate(session: Session) -> None:
    """Registers the hooks that the options of this run need."""
    from pytest_k8sha.plugin.collection.requirements import is_nightly

    manager = session.config.pluginmanager
    whatif: WhatIf | None = session.options.whatif
    with_patches = session.config.option.k8sha_rehearse_patches

    if whatif or with_patches:
        from pytest_k8sha.whatif.plugin.copy_lifecycle import CopyLifecycle, copies_of

        manager.register(CopyLifecycle(session, copies_of(session)), "k8sha-copies")

    # Under xdist, only the controller has the record, and so it rehearses the patches.
    if with_patches and session.role != "worker":
        from pytest_k8sha.whatif.plugin.patch_phase import PatchPhase

        manager.register(PatchPhase(session), "k8sha-patches")

    if whatif:
        from pytest_k8sha.whatif.plugin.dependency_map import DeclaredDependencies

        manager.register(DeclaredDependencies(session, whatif), "k8sha-declared-dependencies")

    if whatif and not whatif.change:
        from pytest_k8sha.whatif.plugin.dry_run_checks import DryRunChecks

        manager.register(DryRunChecks(session), "k8sha-dry-run-checks")

    if not whatif and is_nightly(session):
        from pytest_k8sha.whatif.plugin.dry_run_checks import NightWithoutCopy

        manager.register(NightWithoutCopy(session), "k8sha-night-without-copy")
