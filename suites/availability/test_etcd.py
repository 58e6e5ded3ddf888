"""etcd: its members, its quorum and its free space. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_members_of_etcd_agree = bundled_test("AVL-ETC-001")
test_etcd_has_a_quorum_to_spare = bundled_test("AVL-ETC-002")
test_etcd_has_room = bundled_test("AVL-ETC-003")
