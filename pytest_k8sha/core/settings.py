"""The user's directories, the environment variables, and the files bundled with the package."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

from pytest_k8sha.core.errors import EnvironmentFailure

DEFAULT_KUBERNETES = "1.36.3"

NO_HOME = "the current user has no home directory: HOME is not set, and /etc/passwd has no entry for the user"

ENVIRONMENT = {
    "K8SHA_API_ONLY": "if not empty, as --api-only for check, nightly, run, whatif and pytest",
    "K8SHA_BIN_DIR": "a folder with etcd, kube-apiserver, kube-controller-manager, kube-scheduler and kwok",
    "KUBEBUILDER_ASSETS": "the same, under the name that envtest uses; searched second",
    "K8SHA_CACHE": "the folder for downloaded programs and other cached files (default: the user's cache directory)",
    "K8SHA_STATE": "the folder for runs, journals and kept clusters (default: the user's state directory)",
    "K8SHA_CHROMIUM": "the Chromium or Chrome that prints PDFs (default: the first on PATH)",
    "K8SHA_KEY_PASSPHRASE": "the passphrase of an encrypted key that signs evidence",
    "K8SHA_MIRROR": "base URL to download programs from, for sites without internet access; "
    "packages: only conda-forge and Go modules are used; none: no download is tried",
    "K8SHA_NODE_IMAGE": "the node image of kind clusters that name none (default: kind's own)",
    "K8SHA_NOTIFY": "the receivers of notifications, separated by spaces: URLs, env:NAME, file:PATH",
    "K8SHA_PROBE_IMAGE": "the image of the probes that run as pods, on every cluster (default: the provider's)",
    "K8SHA_PROXY_IMAGE": "an image with Python 3.10 or newer, for faults on calls (default: python:3.15-alpine)",
}
"""Every environment variable that is read, with its meaning. The options reference is made from this."""


@dataclass(frozen=True)
class Settings:
    """The directories and look-ups of one process, read once from the environment."""

    cache: Path
    state: Path
    bin_dir: Path | None = None
    kubebuilder_assets: Path | None = None
    mirror: str | None = None
    probe_image: str | None = None
    node_image: str | None = None
    proxy_image: str | None = None

    @classmethod
    def from_environment(cls) -> Settings:
        """Reads the variables of `ENVIRONMENT`. One that is empty counts as not set."""
        from platformdirs import PlatformDirs

        dirs = PlatformDirs("k8sha", appauthor=False)
        try:
            cache = _path_variable("K8SHA_CACHE") or dirs.user_cache_path
            state = _path_variable("K8SHA_STATE") or dirs.user_state_path
        except RuntimeError as error:
            raise EnvironmentFailure(
                NO_HOME, remedy="set HOME, or both K8SHA_CACHE and K8SHA_STATE"
            ) from error

        return cls(
            cache=cache,
            state=state,
            bin_dir=_path_variable("K8SHA_BIN_DIR"),
            kubebuilder_assets=_path_variable("KUBEBUILDER_ASSETS"),
            mirror=_variable("K8SHA_MIRROR"),
            probe_image=_variable("K8SHA_PROBE_IMAGE"),
            node_image=_variable("K8SHA_NODE_IMAGE"),
            proxy_image=_variable("K8SHA_PROXY_IMAGE"),
        )

    @property
    def runs(self) -> Path:
        """The folder with one subfolder per run, for its journal, clusters and record."""
        return self.state / "runs"

    @property
    def fleets(self) -> Path:
        """One folder for each cluster that `k8sha up` keeps."""
        return self.state / "fleets"


def _variable(name: str) -> str | None:
    return os.environ.get(name) or None


def _path_variable(name: str) -> Path | None:
    value = _variable(name)
    return Path(value) if value else None


def bundled(*parts: str) -> Path:
    """Returns the path of a bundled file or folder, such as ``bundled("suites", "tenancy")``.

    It is inside the package in a wheel, and next to it in a checkout. Raises `EnvironmentFailure` if it is missing.
    """
    package = Path(__file__).resolve().parents[1]
    for base in (package / "_data", package.parent):
        path = base.joinpath(*parts)
        if path.exists():
            return path

    raise EnvironmentFailure(
        "a file of the package is missing", value="/".join(parts), remedy="reinstall pytest-k8sha"
    )
