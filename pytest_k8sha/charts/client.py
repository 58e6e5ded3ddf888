"""The value of the fixture ``helm``."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.charts import planning
from pytest_k8sha.charts.case import TIMEOUT
from pytest_k8sha.charts.lifecycle import UpgradeTester
from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.systems.helm.releases import simulation, sources
from pytest_k8sha.systems.helm.releases import values as value_files
from pytest_k8sha.systems.helm.releases.configuration import Configuration
from pytest_k8sha.systems.helm.releases.downloads import helm_version
from pytest_k8sha.systems.helm.releases.keywords import check_keywords
from pytest_k8sha.systems.helm.releases.masking import ValueMask
from pytest_k8sha.systems.helm.releases.release import Release, Values, as_list
from pytest_k8sha.systems.helm.releases.runner import ReleaseRunner

if TYPE_CHECKING:
    from pytest_k8sha.plugin.fixture_support.release_context import ReleaseContext

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

Paths = str | Path | Sequence[str | Path]


class Helm:
    """Installs real releases with the ``helm`` on PATH. Tests get it from the fixture `helm`::

        def test_the_chart_upgrades(helm):
            release = helm.install("charts/shop", revision="main")
            release.upgrade("charts/shop")

    Paths are relative to the test file, else to the rootdir. ``version`` is that of Helm, such as ``3.19.0``.
    """

    def __init__(self, context: ReleaseContext) -> None:
        self._context = context
        self._cluster = context.cluster
        self.version = helm_version()

    def install(
        self,
        chart: str | Path,
        /,
        *,
        values: Values = (),
        version: str = "",
        repo: str = "",
        revision: str = "",
        name: str = "",
        namespace: str = "",
        timeout: float = TIMEOUT,
        wait: bool = True,
        **keywords: Any,
    ) -> Release:
        """Installs a chart, and waits until its pods are ready::

            helm.install("charts/shop", values="ci/ha-values.yaml", image={"tag": "dev"})
            helm.install("oci://registry.example.com/charts/shop", version="1.4.0", name="old")

        ``chart`` is a folder, a package, ``REPOSITORY/NAME``, a name in ``repo``, or an OCI reference. ``revision``
        takes a folder from Git. ``values`` are files or dictionaries, and further keywords are values too.

        The release is named after the chart, and goes into the test's namespace. It is removed, with its cluster-wide
        objects, after the test or the fixture that installed it. Raises `ReleaseFailed` and `UsageError`.

        Its hooks, kept objects and CRDs are removed too, after a SIGKILL by ``k8sha recover``. Cluster-wide objects
        that the release's own programs create are not tracked.
        """
        mask = ValueMask(self._cluster.run)
        mask.learn_values([values, keywords])  # first, because a traceback shows arguments

        folder = self._context.new_folder()
        search = self._context.search_path()
        options = value_files.options(folder, as_list(values), keywords, search)
        resolved = sources.resolve(
            chart, folder, version=version, repo=repo, revision=revision, search=search
        )
        check_keywords(self.install, keywords, [resolved.path])

        name = name or sources.release_name(resolved)
        namespace = namespace or self._cluster.namespace
        self._cluster.note_namespace(namespace)

        runner = ReleaseRunner(self._cluster, name, namespace, timeout, mask)
        release = Release(self._context, runner)
        release._install(Configuration(resolved, options), wait=wait)  # noqa: SLF001 - not for tests
        return release

    def check(
        self,
        chart: str | Path,
        /,
        *,
        previous: str | Path = "",
        values: Paths = (),
        previous_values: Paths = (),
        version: str = "",
        repo: str = "",
        name: str = "",
        apply: Paths = (),
        skip: Sequence[str] = (),
        timeout: float = TIMEOUT,
        **keywords: Any,
    ) -> None:
        """Does what ``k8sha chart`` does, and raises ``AssertionError`` with the findings::

            helm.check("charts/shop")
            helm.check("charts/shop", previous="v1.4.0", skip=["AVL-REL-006"], replicas=2)

        ``previous`` and ``previous_values`` are the command's ``--from`` and ``--from-values``. Each of ``values`` is
        tested on its own, and further keywords are values for all of them.

        It reads no exceptions file. The following also applies to the command:

        - A search for charts skips library charts, and folders such as ``tests`` and ``examples``.
        - Missing and outdated dependencies are built in a temporary folder, with the versions of the lock file. A lock
          file whose names, repositories or versions differ from ``Chart.yaml`` is then an error, as it is for Helm.
        - A registry on loopback is reached over plain HTTP, which needs Helm 3.13, or 3.17 for a dependency.
        - The previous version is at the merge base with ``origin/HEAD``, ``main`` or ``master``. A Git submodule must
          be checked out, with its history.
        - The previous version uses its own copy of a values file, or else the same file. However, a new ``ci`` file is
          tested without an upgrade if the previous version has other ``ci`` files.
        - The new version may reject the old content of a ``ci`` file with ``fail``, ``required`` or its schema. That is
          only listed.
        """
        ValueMask(self._cluster.run).learn_values(keywords)  # a traceback shows arguments

        ids = self._check_ids(skip)
        folder = self._context.new_folder()
        search = self._context.search_path()
        cases = planning.cases(
            chart,
            folder,
            search=search,
            version=version,
            repo=repo,
            previous=previous,
            values=_paths(values),
            previous_values=_paths(previous_values),
            options=value_files.options(folder, (), keywords),
            release=name,
            manifests=_paths(apply),
            timeout=timeout,
        )

        charts = {each.chart.path for case in cases for each in (case.new, case.old) if each}
        check_keywords(self.check, keywords, charts)

        histories = UpgradeTester(self._context).run(cases)
        self._context.run_checks(ids, {"release_histories": lambda: histories})

    def _check_ids(self, skip: Sequence[str]) -> list[str]:
        specs = {
            name: spec for name, spec in bundled_checks().items() if name.startswith("AVL-REL-")
        }
        for check_id in skip:
            if check_id not in specs:
                raise UsageError("skip names an unknown check", value=check_id, allowed=specs)

        is_simulated = simulation.is_needed(self._cluster)
        possible = [name for name, spec in specs.items() if not (is_simulated and spec.requires)]
        remaining = [check_id for check_id in possible if check_id not in skip]
        if not remaining:
            raise UsageError("skip leaves no check to run", remedy="skip fewer checks")
        return remaining


def _paths(paths: Paths) -> list[Path]:
    return [Path(paths)] if isinstance(paths, str | Path) else [Path(path) for path in paths]
