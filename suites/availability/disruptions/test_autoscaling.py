"""HorizontalPodAutoscalers scale up under load, and scale down afterwards."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.disruptions import scaling

test_autoscalers_follow_load = include(scaling.check_autoscaling)
