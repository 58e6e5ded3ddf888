"""What a pod sees of its node."""

from pytest_k8sha.rules.check_index import bundled_test

test_processes_of_the_node_are_hidden = bundled_test("TEN-POV-001")
