"""Support for vcluster."""

from pytest_k8sha.extension import Lazy, LintSupport, System

SYSTEM = System(
    "vcluster", __name__, provides=[LintSupport(config_formats=Lazy.part(".values:CONFIG_FORMATS"))]
)
