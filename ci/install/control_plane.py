"""Installs the programs that a local cluster needs to start. `k8sha doctor --prepare` would add those for snapshots."""

from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings

if __name__ == "__main__":
    Finder(Settings.from_environment(), DEFAULT_KUBERNETES).all()
