"""How MinIO is recognised, how its quorum is calculated, and how its client gets the credentials."""

from __future__ import annotations

import json
import os
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.checks.availability.networking.pod_access import route_to, temporary_volume
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.systems.minio import client
from pytest_k8sha.systems.minio.bucket import Bucket
from pytest_k8sha.systems.minio.discovery import api_port, server_container
from pytest_k8sha.systems.minio.layout import Layout
from tests.platforms import linux_scripts

pytestmark = linux_scripts

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("container", "port"),
    [
        (
            {
                "image": "minio/minio:latest",
                "args": ["server", "http://m-{0...3}/data", "--console-address", ":9001"],
            },
            9000,
        ),
        (
            {"image": "quay.io/minio/minio@sha256:0", "args": ["server", "--certs-dir", "/certs"]},
            9000,
        ),
        (
            {
                "image": "mirror/store",
                "command": ["sh", "-ce", "entrypoint.sh minio server /export --address :9100"],
            },
            9100,
        ),
        (
            {
                "image": "mirror/store",
                "command": ["/bin/minio", "--certs-dir", "/c", "server", "--address=[::]:443"],
            },
            443,
        ),
        (
            {
                "image": "bitnami/minio:2024",
                "env": [{"name": "MINIO_API_PORT_NUMBER", "value": "9002"}],
            },
            9002,
        ),
        ({"image": "minio/mc", "command": ["mc", "admin", "info", "minio"]}, None),
        ({"image": "minio/operator", "args": ["controller"]}, None),
        ({"image": "minio/minio", "command": ["sleep", "infinity"]}, None),
    ],
)
def test_a_server_is_recognised_by_what_it_runs(
    container: dict[str, Any], port: int | None
) -> None:
    found = server_container({"containers": [{"image": "proxy"}, container]})
    assert (found and api_port(found)) == port


def layout(servers: int, drives: int, parity: int, **first_drive: Any) -> Layout:
    info: dict[str, Any] = {"backend": {"standardSCParity": parity}, "servers": []}
    for number in range(servers):
        own = [
            {"pool_index": 0, "set_index": 0, "state": "ok", "path": f"/data{n}"}
            for n in range(drives)
        ]
        info["servers"].append({"endpoint": f"m-{number}", "state": "online", "drives": own})
    info["servers"][0]["drives"][0] |= first_drive
    return Layout.parse(info, str)


@pytest.mark.parametrize(
    ("shape", "lost", "reads", "writes"),
    [
        ((4, 1, 2), 1, True, True),
        ((4, 1, 2), 2, True, False),
        ((4, 1, 1), 2, False, False),
        ((4, 4, 4), 1, True, True),
        ((4, 4, 4), 2, False, False),
        ((2, 2, 2), 1, True, False),
        ((8, 1, 4), 2, True, True),
        ((4, 1, 0), 1, False, False),
    ],
)
def test_the_quorum_follows_the_parity(
    shape: tuple[int, int, int], lost: int, *, reads: bool, writes: bool
) -> None:
    found = layout(*shape)
    assert [
        found.margin(found.victims()[:lost], operation)[0] for operation in ("reads", "writes")
    ] == [reads, writes]


@pytest.mark.parametrize(
    ("servers", "victims"), [(1, []), (2, ["m-1"]), (3, ["m-2"]), (4, ["m-3", "m-2"])]
)
def test_a_second_server_is_stopped_only_among_four(servers: int, victims: list[str]) -> None:
    assert layout(servers, 2, 1).victims() == victims


def test_a_healing_drive_is_not_healthy() -> None:
    assert layout(4, 1, 2).unhealthy == ()
    assert layout(4, 1, 2, healing=True).unhealthy == ("a drive of m-0 is healing",)


def test_the_service_of_the_api_is_chosen() -> None:
    """One with a cluster IP is preferred to a headless one, and the console's is ignored."""

    def service(name: str, ip: str, port: dict[str, Any]) -> dict[str, Any]:
        spec = {"clusterIP": ip, "selector": {"app": "m"}, "ports": [port]}
        return {"metadata": {"name": name, "namespace": "s"}, "spec": spec}

    pods, container = (
        {"m-0": {"metadata": {"labels": {"app": "m"}}}},
        {"ports": [{"name": "api", "containerPort": 9000}]},
    )
    services = [
        service("console", "10.96.0.5", {"port": 9000, "targetPort": 9001}),
        service("peers", "None", {"port": 9000}),
        service("api", "10.96.0.7", {"port": 80, "targetPort": "api"}),
    ]
    routes = [route_to(services[:count], pods, ["m-0"], container, 9000) for count in (1, 2, 3)]
    assert [route and route.address for route in routes] == [
        None,
        "peers.s.svc:9000",
        "10.96.0.7:80",
    ]


@pytest.mark.parametrize(
    ("path", "volume"),
    [
        ("/data/1", ""),
        ("/data/cache", "an emptyDir volume"),
        ("/data2", "the container's own file system"),
    ],
)
def test_the_innermost_mount_backs_a_drive(path: str, volume: str) -> None:
    pod = {
        "volumes": [
            {"name": "claim", "persistentVolumeClaim": {}},
            {"name": "cache", "emptyDir": {}},
        ]
    }
    mounts = [
        {"name": "claim", "mountPath": "/data/"},
        {"name": "cache", "mountPath": "/data/cache"},
    ]
    assert temporary_volume(pod, {"volumeMounts": mounts}, path) == volume


PASSWORD = 'a:"b\\c $(false) @d='


@pytest.mark.parametrize(
    "env",
    [
        {
            "MINIO_ROOT_USER": "root",
            "MINIO_ROOT_PASSWORD": PASSWORD,
            "MINIO_ROOT_USER_FILE": "no-such-file",
        },
        {"MINIO_ACCESS_KEY": "root", "MINIO_SECRET_KEY": PASSWORD},
        {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD_FILE": "password"},
        {"MINIO_ROOT_USER": "overridden", "MINIO_CONFIG_ENV_FILE": "config.env"},
    ],
    ids=["variables", "old variables", "file", "operator"],
)
def test_the_client_gets_the_credentials_in_a_temporary_file(
    env: dict[str, str], tmp_path: Path
) -> None:
    (tmp_path / "password").write_text(f"{PASSWORD}\n")
    (tmp_path / "config.env").write_text(
        f'export MINIO_ROOT_USER=root\nexport MINIO_ROOT_PASSWORD="{PASSWORD}"'
    )
    (tmp_path / "mc").write_text('#!/bin/sh\ncat "$2/config.json"\necho "$2" >&2\n')
    (tmp_path / "mc").chmod(0o755)
    command = ["sh", "-c", client.SCRIPT, "sh", "http://127.0.0.1:9000", "60", "", "ls"]
    done = processes.run(
        command, timeout=90, cwd=tmp_path, env={"PATH": f"{tmp_path}:{os.environ['PATH']}", **env}
    )
    alias = json.loads(done.stdout)["aliases"][client.ALIAS]
    assert (alias["accessKey"], alias["secretKey"]) == ("root", PASSWORD)
    assert not (tmp_path / done.stderr.strip()).exists()


@pytest.mark.parametrize(
    ("program", "limit", "code"), [("exec sleep 600", "1", 137), ("sleep 0.2; exit 3", "600", 3)]
)
def test_the_script_ends_with_the_client_or_at_its_limit(
    program: str, limit: str, code: int, tmp_path: Path
) -> None:
    (tmp_path / "mc").write_text(f"#!/bin/sh\n{program}\n")
    (tmp_path / "mc").chmod(0o755)
    command = ["sh", "-c", client.SCRIPT, "sh", "http://127.0.0.1:9000", limit, "", "ls"]
    done = processes.run(
        command, timeout=90, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}, check=False
    )
    assert done.code == code


@pytest.mark.parametrize(
    ("error", "is_missing"),
    [
        ("Unable to read from `k8sha/b/1`. Object does not exist.", True),
        ("Unable to list folder. Bucket `b` does not exist.", True),
        (
            "Unable to read from `k8sha/b/1`. The Access Key Id you provided does not exist in our records.",
            False,
        ),
    ],
)
def test_a_refused_login_is_not_a_lost_object(error: str, *, is_missing: bool) -> None:
    failing = SimpleNamespace(run=lambda *_, **__: ExecResult(1, "", error))
    minio: Any = SimpleNamespace(layout=layout(4, 1, 2), client=lambda _: failing)
    bucket = Bucket(minio, ["m-0"], "", 5)
    assert bucket.download([1]) == ([], "" if is_missing else error)
    assert bucket.is_missing_on("m-1") is is_missing
