"""What new clusters begin with: a copy of nothing but the objects, with an identity of its own."""

from __future__ import annotations

import re
import uuid
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pytest_k8sha.clusters.kube.etcd import Etcd, EtcdAccess
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.clusters.providers.local.seed import Renewal, Seed
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Impact

UID = b"4c3b7958-032c-4c07-ac99-fb39025108b5"
OTHER = b"be8cb36e-b6bc-45cd-8ff4-8be92a021f41"
NAMESPACE = (
    b"k8s\x00\n\x0f\n\x02v1\x12\tNamespace\x12P\n6\n\x0bkube-system\x12\x00\x1a\x00*$"
    + UID
    + b"2\x008\x00B\x08\x08\xd0\x90\xb4\xd9\x06\x10\x00\x12\x0c\n\nkubernetes\x1a\x08\n\x06Active"
)
"""How an API server stores it, shortened; made 2026-12-24T11:56:00Z."""


class Store(Etcd):
    """An etcd that holds its keys in memory."""

    def __init__(self) -> None:
        super().__init__(EtcdAccess((), Path(), Path(), Path()), Impact.DISRUPT)
        self.keys: dict[str, bytes] = {}

    def values(self, member: int, prefix: str, *, timeout: float = 1.0) -> dict[str, bytes]:  # noqa: ARG002
        return {key: value for key, value in self.keys.items() if key.startswith(prefix)}

    def create(self, member: int, values: object, *, timeout: float = 1.0) -> bool:  # noqa: ARG002
        assert isinstance(values, dict)
        if self.keys.keys() & values.keys():
            return False
        self.keys |= values
        return True


@pytest.fixture
def seed(tmp_path: Path) -> Seed:
    program = tmp_path / "kube-apiserver"
    program.write_bytes(b"a program")
    return Seed(tmp_path / "seeds", program)


def test_stored_objects_get_uids_and_dates_of_their_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """In protobuf and JSON, without a change of length; two objects with one uid have one again."""
    monkeypatch.setattr(clock, "wall", lambda: datetime(2031, 2, 3, 4, 5, 6, 789, UTC))
    renew = Renewal()
    namespace = renew(NAMESPACE)
    assert len(namespace) == len(NAMESPACE)
    new = namespace[namespace.index(b"*$") + 2 :][:36]
    assert new != UID
    assert uuid.UUID(new.decode()).version == 4
    seconds = 1927857906  # date -d 2031-02-03T04:05:06Z +%s
    wire = bytes(
        [seconds >> shift & 0x7F | (0x80 if shift < 28 else 0) for shift in range(0, 35, 7)]
    )
    assert namespace == NAMESPACE.replace(UID, new).replace(b"\xd0\x90\xb4\xd9\x06", wire)
    text = renew(
        b'{"uid":"%s","owner":"%s","creationTimestamp":"2026-12-24T11:56:00Z"}' % (OTHER, UID)
    )
    match = re.fullmatch(
        rb'{"uid":"(.*)","owner":"(.*)","creationTimestamp":"2031-02-03T04:05:06Z"}', text
    )
    assert match
    assert match[1] not in {OTHER, new}
    assert match[2] == new


def test_only_what_all_clusters_have_is_kept(seed: Seed) -> None:
    """No Secret, ConfigMap or Lease goes from one cluster to another, nor what shows that the controllers work."""
    first, second = Store(), Store()
    common = {
        "/registry/namespaces/kube-system": NAMESPACE,
        "/registry/serviceaccounts/kube-system/job-controller": UID,
    }
    own = (
        "secrets/default/a",
        "configmaps/kube-system/extension-apiserver-authentication",
        "configmaps/default/kube-root-ca.crt",
        "leases/kube-system/kube-scheduler",
        "serviceaccounts/default/default",
        "serviceaccounts/kube-system/default",
    )
    first.keys = {**common, **{f"/registry/{key}": b"-----BEGIN" for key in own}}
    assert not seed.sow(second, lambda: True)
    seed.keep(first)
    assert seed.sow(second, lambda: True)
    assert second.keys.keys() == common.keys()
    assert UID not in b"".join(second.keys.values())


def test_what_a_cluster_has_already_stays(seed: Seed) -> None:
    """An API server that was quicker keeps its objects, and makes the rest of their kind itself."""
    first, second = Store(), Store()
    first.keys = {"/registry/namespaces/default": NAMESPACE, "/registry/roles/kube-system/a": b"1"}
    seed.keep(first)
    second.keys = {"/registry/namespaces/default": b"its own"}
    assert seed.sow(second, lambda: True)
    assert second.keys == {
        "/registry/namespaces/default": b"its own",
        "/registry/roles/kube-system/a": b"1",
    }


def test_a_start_that_failed_is_not_waited_for(seed: Seed) -> None:
    """Its etcd is not asked any more."""
    first, second = Store(), Store()
    first.keys = {"/registry/namespaces/default": NAMESPACE}
    seed.keep(first)
    assert seed.sow(second, lambda: False)
    assert second.keys == {}


def test_another_program_has_another_seed(tmp_path: Path, seed: Seed) -> None:
    """Even when it lies at the same place: its roles may differ."""
    seed.keep(Store())
    (tmp_path / "kube-apiserver").write_bytes(b"another program")
    assert not Seed(tmp_path / "seeds", tmp_path / "kube-apiserver").sow(Store(), lambda: True)


@pytest.mark.parametrize(
    ("options", "fits"),
    [
        ({"members": 3, "encryption": "secretbox", "audit": "request", "links": True}, True),
        ({"authorization": "AlwaysAllow"}, False),
        ({"apiserver_args": "runtime-config=api/all=true"}, False),
        ({"feature_gates": "AllAlpha=true"}, False),
        ({"admission_off": "PodSecurity"}, False),
    ],
    ids=str,
)
def test_options_that_shape_the_objects(options: dict[str, object], fits: bool) -> None:
    """API servers that may make other objects begin with nothing."""
    assert Seed.fits(LocalOptions.model_validate(options)) is fits
