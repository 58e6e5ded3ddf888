"""Images that cannot be pulled. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_images_are_there = bundled_test("AVL-IMG-001")
