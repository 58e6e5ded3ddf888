"""Reports an error that no code expects, where it cannot be raised: in a thread, a hook or a teardown."""

from __future__ import annotations

import logging
import traceback
from pathlib import Path


def describe_unexpected(error: BaseException) -> str:
    """Returns the type of an error and the line that raised it. Its message is left out, as it can quote a secret."""
    description = f"unexpected {type(error).__name__}"

    frames = traceback.extract_tb(error.__traceback__)
    if frames:
        description += f" at {Path(frames[-1].filename).name}:{frames[-1].lineno}"

    return f"{description}; report this as a bug in k8sha"


def log_unexpected(consequence: str, error: BaseException) -> None:
    """Logs a warning. `warnings.warn` would change a verdict under ``-W error``."""
    logging.getLogger(__name__).warning("%s: %s", consequence, describe_unexpected(error))
