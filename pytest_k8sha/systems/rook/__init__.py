"""Support for Ceph by Rook."""

from pytest_k8sha.extension import ReadRule, System

_RESOURCES = ["cephblockpools", "cephclusters", "cephfilesystems", "cephobjectstores"]

SYSTEM = System(
    "Ceph by Rook",
    __name__,
    reads=[ReadRule("ceph.rook.io", _RESOURCES, ["availability"])],
    namespaces=["rook-ceph"],
)
