"""HorizontalPodAutoscalers scale up under load, and scale down afterwards."""

from pytest_k8sha.checks.availability.disruptions import scaling
from pytest_k8sha.core.catalogue.declaration import include

test_autoscalers_follow_load = include(scaling.check_autoscaling)
