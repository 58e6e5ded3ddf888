"""Storage keeps acknowledged data available when one of its servers or nodes is lost."""

from pytest_k8sha.rules.check_index import bundled_test

test_minio_survives_lost_servers = bundled_test("AVL-STO-006")
test_volumes_survive_a_lost_node = bundled_test("AVL-VOL-003")
