"""HorizontalPodAutoscalers scale up under load, and scale down afterwards."""

from pytest_k8sha.rules.check_index import bundled_test

test_autoscalers_follow_load = bundled_test("AVL-HPA-002")
