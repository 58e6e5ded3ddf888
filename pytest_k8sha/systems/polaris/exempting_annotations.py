"""The annotation with which a workload exempts itself from all checks of Polaris."""

from pytest_k8sha.extension import ExemptingAnnotation
from pytest_k8sha.systems.polaris import WEBHOOK

EXEMPT = ExemptingAnnotation(
    WEBHOOK,
    "polaris.fairwinds.com/exempt",
    "true",
    "first list the workloads that have such annotations under exemptions in Polaris's configuration, with their "
    "namespace; then start the webhook with --disallow-annotation-exemptions",
)

EXEMPTING_ANNOTATIONS = [EXEMPT]
