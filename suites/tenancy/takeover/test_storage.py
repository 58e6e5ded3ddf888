"""Storage, as far as the API decides: tenants create no volumes, and no claim gets another owner's data."""

from pytest_k8sha.checks.tenancy.takeover import shared_storage, storage
from pytest_k8sha.core.catalogue.declaration import include

test_tenants_cannot_write_volumes_or_storage_classes = include(storage.judge_volumes)
test_no_claim_binds_the_volume_of_a_former_owner = include(storage.judge_named_volumes)
test_no_claim_clones_the_data_of_another_tenant = include(storage.judge_sources)
test_no_two_tenants_share_storage = include(shared_storage.judge_shared_storage)
