"""The signature of a function that a user wrote."""

from __future__ import annotations

import inspect
from annotationlib import Format
from collections.abc import Callable


def signature_of(function: Callable[..., object]) -> inspect.Signature:
    """Like `inspect.signature`, which raises `NameError` if an annotation has a name that is imported only for type
    checkers."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)
