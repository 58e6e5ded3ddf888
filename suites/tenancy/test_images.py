"""Private images that a node has cached."""

from pytest_k8sha.rules.check_index import bundled_test

test_private_images_are_private = bundled_test("TEN-IMG-001")
