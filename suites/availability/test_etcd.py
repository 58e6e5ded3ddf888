"""etcd: its members, its quorum and its free space. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.etcd import member_checks

test_members_of_etcd_agree = include(member_checks.check_members)
test_etcd_has_a_quorum_to_spare = include(member_checks.check_voters)
test_etcd_has_room = include(member_checks.check_space)
