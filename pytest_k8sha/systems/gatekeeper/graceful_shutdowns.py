"""The delay for which Gatekeeper keeps serving after SIGTERM."""

import re

from pytest_k8sha.extension import GracefulShutdown

GATEKEEPER_DELAY, GATEKEEPER_DELAY_SINCE = 10, 23
"""The default of ``--shutdown-delay`` in seconds (main.go), and the minor version whose source was read for it."""

_IMAGE = re.compile(r"/gatekeeper:v3\.(\d+)")


def _default_delay(image: str) -> float:
    version = _IMAGE.search(image)
    return GATEKEEPER_DELAY if version and int(version[1]) >= GATEKEEPER_DELAY_SINCE else 0


GRACEFUL_SHUTDOWNS = [GracefulShutdown("Gatekeeper", delay_flag="shutdown-delay", default_delay=_default_delay)]
