"""The administrator of a guest cluster reaches neither the host nor another guest."""

from pytest_k8sha.checks.tenancy.guest_clusters import guest_api, guest_network, guest_pods
from pytest_k8sha.core.catalogue.declaration import include

test_guest_credentials_work_nowhere_else = include(guest_api.judge_credentials)
test_cluster_objects_stay_in_their_guest = include(guest_api.judge_cluster_objects)
test_no_privileged_pod_reaches_the_host = include(guest_pods.judge_privileges)
test_guests_reach_no_other_pods = include(guest_network.judge_connections)
test_the_host_enforces_the_quota_of_a_guest = include(guest_pods.judge_quota)
