"""etcd: its members, its quorum and its free space. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.etcd import member_checks

test_members_of_etcd_agree = include(member_checks.check_members)
test_etcd_has_an_odd_number_of_three_or_more_voters = include(member_checks.check_voters)
test_etcd_is_below_its_storage_quota = include(member_checks.check_space)
