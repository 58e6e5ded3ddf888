"""Whether the pods of each cluster resolve and reach the declared services. Each cluster gets one probe pod."""

from pytest_k8sha.rules.check_index import bundled_test

test_reach = bundled_test("FLT-NET-003")
