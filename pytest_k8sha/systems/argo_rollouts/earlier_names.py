"""Constants that extension points have replaced. Only `pytest_k8sha._compat` uses them."""

from pytest_k8sha.rules.workloads import custom_kinds

CONTROLLER_LABELS = custom_kinds.controller_labels()
REVISION_LABELS = custom_kinds.revision_labels()
