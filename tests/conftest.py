"""What several kinds of tests share."""

from __future__ import annotations

import gc
import os
import signal
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from tests.boundary import sitecustomize as boundary
from tests.child import LIGHT

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.core.settings import Settings

pytest_plugins = ["pytester", "tests.idle_clusters"]

# What was compiled is kept, whatever the environment says: else every worker and every child compiles all of it anew.
sys.dont_write_bytecode = False

# In a container, the user may have no name. pytest names its temporary folder after the user, and refuses a folder that
# another user owns. A fixture would be too late, because xdist creates that folder first.
if not os.environ.get("USER"):
    os.environ["USER"] = f"tester-{os.getuid()}"


def pytest_configure(config: pytest.Config) -> None:
    """Hypothesis takes a second to load, and a process that only hands out tests to others needs none of it."""
    if config.getoption("dist", "no") == "no" and find_spec("hypothesis"):
        from tests.thorough import exempt_from_assertion_rewriting, load_profile

        exempt_from_assertion_rewriting()
        load_profile()
        gc.disable()


def pytest_sessionstart(session: pytest.Session) -> None:
    """Says what to run if these tests are selected without the development tools."""
    missing = [name for name in ("hypothesis", "xdist", "aiosmtpd") if not find_spec(name)]
    if missing and _selects_these_tests(session.config):
        raise pytest.UsageError(
            f"the project's own tests need the development tools (missing: {', '.join(missing)}); "
            "run `ci/test`, which installs them, or check a cluster with `pytest suites`"
        )


def _selects_these_tests(config: pytest.Config) -> bool:
    """pytest also loads this file for a run of the suites with ``--pyargs``."""
    tests = Path(__file__).resolve().parent
    for argument in config.args:
        path = (config.invocation_params.dir / argument.partition("::")[0]).resolve()
        if path.is_relative_to(tests) or tests.is_relative_to(path):
            return True
    return False


def pytest_collection_finish() -> None:
    """All that was loaded by now stays to the end: Python need not look for garbage in it again and again. A test
    may make 20,000 objects, instead of 700, before Python looks among those."""
    gc.freeze()
    gc.set_threshold(20_000)
    gc.enable()


# A shell that starts tests in the background has them, and whatever they start, ignore Ctrl-C. What it does is tested.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)


@dataclass(frozen=True)
class KeptCluster:
    """A kept cluster and where it is kept. ``env`` is what a child process needs to reuse it."""

    state: ClusterState
    settings: Settings

    @property
    def env(self) -> dict[str, str]:
        return {"K8SHA_STATE": str(self.settings.state)}

    @property
    def kubeconfig(self) -> Path:
        return Path(self.state.kubeconfig)


@contextmanager
def kept(state: Path, order: str = "local=local") -> Iterator[KeptCluster]:
    """One real local cluster, as `k8sha up` keeps it, for the time of the block; ``state`` is a folder for it."""
    from dataclasses import replace

    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.provisioner import ClusterProvisioner
    from pytest_k8sha.clusters.spec import from_options
    from pytest_k8sha.core.settings import Settings

    settings = replace(Settings.from_environment(), state=state)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("K8SHA_STATE", str(settings.state))
        registry = Registry()
        keeper = ClusterProvisioner(settings, registry, lambda _: None)
        ((name, made),) = keeper.keep(from_options([order], registry)).items()
    try:
        yield KeptCluster(made, settings)
    finally:
        keeper.drop(name)


@pytest.fixture(scope="session")
def local_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KeptCluster]:
    """A cluster with the default options (one member, three simulated nodes in three zones), kept under the name
    ``local``, so that ``--k8sha-cluster local=local`` and the default of no option reuse it."""
    with kept(tmp_path_factory.mktemp("state")) as cluster:
        yield cluster


@pytest.fixture
def fake_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    """A pause ends at once, and the clock shows that its time has passed. For tests that start no threads."""
    skip_pauses(monkeypatch)


def skip_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    from pytest_k8sha.core import clock

    real, ahead = clock.time, 0.0

    def sleep(seconds: float) -> None:
        nonlocal ahead
        ahead += seconds

    leaping = SimpleNamespace(
        monotonic=lambda: real.monotonic() + ahead, time=lambda: real.time() + ahead, sleep=sleep
    )
    monkeypatch.setattr(clock, "time", leaping)


@pytest.fixture(scope="session", autouse=True)
def outside(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """This process and its children dial nothing outside this machine; the file of what was refused to them."""
    told = tmp_path_factory.mktemp("boundary") / "refused"
    told.touch()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(boundary.REFUSED, str(told))
        patch.setenv("PYTHONPATH", str(Path(boundary.__file__).parent), prepend=os.pathsep)
        sys.addaudithook(boundary.watch)
        yield told


@pytest.fixture(autouse=True)
def nothing_outside(outside: Path) -> Iterator[None]:
    """Fails a test during which an address outside was to be dialled."""
    with boundary.nothing_refused(outside):
        yield


@pytest.fixture(scope="session", autouse=True)
def shell_parser() -> Iterator[None]:
    """Skips each test that parses a shell script, if tree-sitter has no wheel for this platform."""
    with pytest.MonkeyPatch.context() as patch:
        if find_spec("tree_sitter") is None:
            target = "pytest_k8sha.models.scripts.shell_syntax.has_parser"
            patch.setattr(target, lambda: pytest.skip("not run: tree-sitter is not installed"))
        yield


@pytest.fixture(scope="session", autouse=True)
def no_surprises() -> Iterator[None]:
    """The developer's own pytest and cluster settings do not reach the tests. The programs are those of the user's
    cache, also where a test gives its child process another home: nothing is built twice."""
    from pytest_k8sha.core.settings import Settings

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("K8SHA_CACHE", str(Settings.from_environment().cache))
        patch.delenv("KUBECONFIG", raising=False)
        patch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
        patch.setenv("PYTEST_ADDOPTS", " ".join(LIGHT))
        yield
