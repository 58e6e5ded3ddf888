"""Markers for tests that depend on the operating system."""

import sys

import pytest

linux_scripts = pytest.mark.skipif(
    sys.platform != "linux",
    reason="it runs scripts that are written for Linux containers or runners",
)
"""For a module that runs such scripts on this machine. macOS has an old bash, and tools with other options."""
