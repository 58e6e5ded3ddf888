# ruff: noqa: E501 - a table of cases reads better unbroken
"""Which texts of a workload are edges of the dependency map, and which only look like addresses."""

from __future__ import annotations

import os
from typing import Any

import pytest

from pytest_k8sha.clusters.dependencies.declared import map_of
from pytest_k8sha.clusters.dependencies.edges import Edge
from tests.unit.dependency_sample import config_map, deployment, ingress, service

SERVICES = [
    service("shop/db", 5432, clusterIP="10.96.0.7"),
    service("shop/redis", 6379),
    service("shop/api", 80),
    service("shop/postgres", 5432),
    service("shop/schema-registry", 8081),
    service("data/mongo", 27017, clusterIP="None"),
    service("data/kafka", 9092, 9093),
    service("shop/legacy", type="ExternalName", externalName="erp.example.com."),
    service("shop/queue", type="ExternalName", externalName="kafka.data.svc.cluster.local"),
]


def edges_of(objects: list[dict[str, Any]]) -> list[Edge]:
    return list(map_of(objects).edges)


def targets(*objects: dict[str, Any]) -> set[str]:
    return {
        f"{e.target.removeprefix('Service ')}:{e.port}" for e in edges_of([*SERVICES, *objects])
    }


def of_file(text: str, name: str = "app.conf", **env: str) -> set[str]:
    return targets(
        deployment("shop/api", env, mounts="files"), config_map("shop/files", {name: text})
    )


@pytest.mark.parametrize(
    ("name", "value", "expected"),
    [
        ("DB_HOST", "db", "shop/db:5432"),
        ("PGHOST", "db.shop", "shop/db:5432"),
        ("CACHE", "redis:6379", "shop/redis:6379"),
        ("STORE", "db.shop.svc.cluster.local.", "shop/db:5432"),
        ("DB_ADDR", "10.96.0.7", "shop/db:5432"),
        ("DATABASE_URL", "postgres://app:s3cret@db/shop?sslmode=disable", "shop/db:5432"),
        ("DATABASE_URL", "postgres://app:s3/c#r@t@db/shop", "shop/db:5432"),
        (
            "JDBC",
            "jdbc:postgresql://db:5432,eu.example.com:6432/shop",
            "shop/db:5432 eu.example.com:6432",
        ),
        ("JDBC", "jdbc:sqlserver://sql.example.com:1433;user=a;password=b", "sql.example.com:1433"),
        ("DSN", "app:s3cret@tcp(db:5432)/shop", "shop/db:5432"),
        ("DSN", "host=db user=postgres dbname=redis", "shop/db:5432"),
        ("ConnectionStrings__Main", "Server=db;Database=redis;User Id=postgres", "shop/db:5432"),
        (
            "MONGO",
            "mongodb://u:p@mongo-0.mongo.data.svc,mongo-1.mongo.data:27017/?replicaSet=a",
            "data/mongo:27017",
        ),
        (
            "AMQP",
            "amqp://u:p@a.example.com,amqps://u:p@b.example.com/vhost",
            "a.example.com:5672 b.example.com:5671",
        ),
        (
            "KAFKA_BROKERS",
            "kafka.data:9093, k.example.com:9092",
            "data/kafka:9093 k.example.com:9092",
        ),
        ("KAFKA_HOST", "kafka.data", "data/kafka:0"),
        ("STORE", "dnssrv+_grpc._tcp.mongo.data.svc", "data/mongo:27017"),
        ("STORE", "db.shop.svc.clusterset.local:5432", "db.shop.svc.clusterset.local:5432"),
        ("GRPC", "dns:///redis:6379", "shop/redis:6379"),
        ("PAYMENTS", "https://api.stripe.com/v1", "api.stripe.com:443"),
        ("TOKEN_URL", "https://login.example.com/token", "login.example.com:443"),
        ("SMTP_HOST", "smtp.example.com", "smtp.example.com:0"),
        ("SCHEMA_REGISTRY_URL", "http://schema-registry:8081", "shop/schema-registry:8081"),
        ("ERP_URL", "https://legacy/orders", "erp.example.com:443"),
        ("QUEUE_ADDR", "queue:9092", "data/kafka:9092"),
        ("JAVA_OPTS", "-Xmx1g -Dredis.host=redis -Dapp.name=db", "shop/redis:6379"),
        ("URL", "http://$(REDIS_SERVICE_HOST):6379", "shop/redis:6379"),
    ],
)
def test_an_address_in_a_variable_is_an_edge(name: str, value: str, expected: str) -> None:
    assert targets(deployment("shop/api", {name: value})) == set(expected.split())


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("CACHE_BACKEND", "redis"),
        ("POSTGRES_USER", "postgres"),
        ("OTEL_SERVICE_NAME", "db"),
        ("RABBITMQ_VHOST", "db"),
        ("SIDECAR", "redis:7"),
        ("RUNNER_IMAGE", "registry.example.com:5000/redis"),
        ("API_URL", "http://api"),
        ("DB_HOST", "localhost"),
        ("DB_URL", "postgres://127.0.0.1/shop"),
        ("ADDR", "0.0.0.0:8080"),
        ("LISTEN_ADDR", "10.1.2.3:80"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka.data:9092"),
        ("NO_PROXY", "db.shop.svc,.example.com"),
        ("CORS_ALLOWED_ORIGINS", "https://app.example.com"),
        ("LICENSE", "https://www.apache.org/licenses/LICENSE-2.0"),
        ("SCHEMA_URL", "https://opentelemetry.io/schemas/1.21.0"),
        ("BANNER", "Read https://status.example.com before you call us"),
        ("FROM_ADDRESS", "shop@example.com"),
        ("BACKUP_URL", "s3://backups.example.com/db"),
        ("SERVER", "main.py"),
        ("POD_ADDRESS", "10.244.0.0/16"),
        ("DB_HOST", "gone.shop.svc.cluster.local"),
        ("DB_HOST", "gone.data"),
        ("DB_URL", "postgres://$(UNKNOWN).example.com/shop"),
    ],
)
def test_what_only_resembles_a_call_is_no_edge(name: str, value: str) -> None:
    assert targets(deployment("shop/api", {name: value})) == set()


@pytest.mark.parametrize("password", ["hunter.com", "x@hunter.com", "x@hunter.com:4711", "x@hunter.com/y", "4711/x", "4711 x", "4711 #x", "x://hunter.com/", "x,hunter.com:4711", "x;host=hunter.com", "x'http://hunter.com"])  # fmt: skip
@pytest.mark.parametrize("text", ["postgres://hunter.io:{}@db/shop", "hunter.io:{}@tcp(db:5432)/shop", "postgres://db/shop?password={}", "Host=db;Password={}", "jdbc:sqlserver://db;password={}"])  # fmt: skip
def test_no_part_of_a_credential_becomes_a_host_or_a_port(text: str, password: str) -> None:
    value = text.format(password)
    workloads = [
        deployment(
            "shop/a",
            {"DATABASE_URL": value, "DB_PASSWORD": password},
            args=["--server", "$(DB_PASSWORD)"],
        ),
        deployment("shop/b", args=["--password", password, f"--url={value}"], mounts="files"),
        config_map(
            "shop/files",
            {"app.yaml": f"url: {value}\npassword: {password}\nsecret: |\n  {password}\n"},
        ),
    ]
    assert targets(*workloads) <= {"shop/db:5432"}


def test_a_password_under_a_name_like_that_of_a_host_is_no_host() -> None:
    passwords = {
        "PROXY_PASS": "hunter.de",
        "DB_PASSWORD_SERVER1": "hunter.de",
        "CACHE": "redis://redis,password=x,hunter.de",
    }
    assert targets(deployment("shop/a", passwords)) == {"shop/redis:6379"}


def test_variables_come_from_config_maps_and_from_each_other() -> None:
    api = deployment("shop/api", {"NAME": "mongo"}, args=["--cache", "$(APP_CACHE):6379"])
    container = api["spec"]["template"]["spec"]["containers"][0]
    container["envFrom"] = [
        {"prefix": "APP_", "configMapRef": {"name": "env"}},
        {"secretRef": {"name": "env"}},
    ]
    container["env"] += [
        {"name": "SPACE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}},
        {"name": "DB", "value": "postgres://db.$(SPACE)/shop"},
        {"name": "STORE_HOST", "valueFrom": {"configMapKeyRef": {"name": "other", "key": "used"}}},
    ]
    other = config_map("shop/other", {"used": "mongo.data", "unused": "http://postgres"})
    env = config_map(
        "shop/env", {"CACHE": "redis", "MAIL_HOST": "smtp.example.com", "MAIL_PORT": "587"}
    )
    assert edges_of([*SERVICES, api, other, env]) == [
        Edge("Deployment shop/api", "Service data/mongo", 27017, "environment", "STORE_HOST"),
        Edge("Deployment shop/api", "Service shop/db", 5432, "environment", "DB"),
        Edge("Deployment shop/api", "Service shop/redis", 6379, "arguments", "container app"),
        Edge("Deployment shop/api", "smtp.example.com", 587, "environment", "APP_MAIL_HOST"),
    ]


@pytest.mark.parametrize(
    ("args", "expected"),
    [
        (["psql", "-h", "db", "postgres", "-U", "redis"], "shop/db:5432"),
        (["sh", "-c", "until nc -z db 5432; do echo waiting for redis; done"], "shop/db:5432"),
        (["sh", "-c", "# see http://db\necho 'see https://a.example.com'\ncurl -fsS https://b.example.com/x"], "b.example.com:443"),
        (["--listen-address=redis:6379", "--upstream=http://db:5432", "redis"], "shop/db:5432"),
    ],
)  # fmt: skip
def test_a_command_line_counts_only_what_it_calls(args: list[str], expected: str) -> None:
    assert targets(deployment("shop/api", args=args)) == {expected}


def test_nginx_calls_its_upstreams_and_not_their_names() -> None:
    text = """
    # proxy_pass http://postgres;
    upstream redis { server db:5432 weight=2; server eu.example.com:8443; }
    server {
      listen 80;
      server_name shop.example.com postgres;
      add_header Link https://cdn.example.com;
      location /a { proxy_pass http://redis; }
      location /b { proxy_pass http://kafka.data:9092/; }  # was http://mongo.data
      location /c { return 301 https://www.example.com; }
    }"""
    assert of_file(text) == {"shop/db:5432", "eu.example.com:8443", "data/kafka:9092"}


def test_yaml_properties_and_xml_are_read_by_their_keys() -> None:
    yaml = """
    $schema: https://json-schema.org/draft/2020-12/schema
    spring:
      datasource: {url: "jdbc:postgresql://${DB_HOST:postgres}/shop", username: postgres}
      redis:
        host: ${CACHE:redis}
      kafka:
        bootstrap-servers:
        - kafka.data:9092
        - k.example.com:9092
      cors:
        origins:
          - http://mongo.data
    description: see https://wiki.example.com and http://mongo.data
    """
    expected = {"shop/db:5432", "shop/redis:6379", "data/kafka:9092", "k.example.com:9092"}
    assert of_file(yaml, "application.yaml", DB_HOST="db") == expected
    assert of_file("! db.host=db\ncache.host = redis\nname=postgres", "a.properties") == {
        "shop/redis:6379"
    }
    xml = '<a xmlns="http://maven.example.org/POM">\n<!--\n<host>db</host>\n-->\n<host>redis</host></a>'
    assert of_file(xml, "a.xml") == {"shop/redis:6379"}


def test_only_the_mounted_keys_count() -> None:
    api = deployment("shop/api", mounts="files")
    api["spec"]["template"]["spec"]["containers"][0]["volumeMounts"][0]["subPath"] = "a.conf"
    files = config_map("shop/files", {"a.conf": "host: db", "b.conf": "host: redis"})
    assert edges_of([*SERVICES, api, files]) == [
        Edge("Deployment shop/api", "Service shop/db", 5432, "configmap", "files/a.conf")
    ]


def test_routes_lead_to_services_and_a_workload_does_not_call_its_public_name() -> None:
    backends = [
        {"name": "kafka", "namespace": "data", "port": 9093},
        {"name": "db", "port": 5432, "weight": 0},
    ]
    route = {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "TCPRoute", "spec": {"rules": [{"backendRefs": backends}]}}  # fmt: skip
    route["metadata"] = {"name": "events", "namespace": "shop"}
    api = deployment("shop/api", {"BASE_URL": "https://shop.example.com"})
    assert edges_of([*SERVICES, api, ingress("shop/web", "shop.example.com", "api"), route]) == [
        Edge("Ingress shop/web", "Service shop/api", 80, "route", "shop.example.com"),
        Edge("TCPRoute shop/events", "Service data/kafka", 9093, "route"),
    ]


def test_the_pods_of_an_operator_call_in_the_name_of_their_owner() -> None:
    spec = deployment("shop/x", {"DB_HOST": "db"})["spec"]["template"]["spec"]

    def owned(kind: str, name: str, owner: str, owner_name: str) -> dict[str, Any]:
        references = [{"kind": owner, "name": owner_name, "controller": True}]
        return {"kind": kind, "metadata": {"name": name, "namespace": "shop", "ownerReferences": references}, "spec": spec}  # fmt: skip

    objects = [
        owned("Pod", "web-1-a", "ReplicaSet", "web-1"),
        owned("ReplicaSet", "web-1", "Rollout", "web"),
    ]
    assert [edge.caller for edge in edges_of([*SERVICES, *objects])] == ["Rollout shop/web"]


@pytest.mark.parametrize(
    "unit", ["a", "a.", "a:", "a ", "a,", "-", "http://", "${a:", "<!--", "@", " ", "a=", "\n"]
)
def test_a_large_file_takes_linear_time(unit: str) -> None:
    start, text = os.times().user, f"x{unit * (20_000 // len(unit))}x"
    of_file(text)
    targets(deployment("shop/api", {"URL": text}))
    assert os.times().user - start < 5


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('publicClient:\n  hostPort: "db:5432"\n', {"shop/db:5432"}),
        ("publicApi:\n  store:\n    host: db\n", {"shop/db:5432"}),
        (
            "public:\n  site:\n    host: www.example.com\nmail:\n  host: mx.example.com\n",
            {"mx.example.com:0"},
        ),
        ("publicAllowed:\n  host: db\n", set()),
    ],
)
def test_a_block_named_public_has_only_calls_of_services(text: str, expected: set[str]) -> None:
    assert of_file(text, "config.yaml") == expected


@pytest.mark.parametrize("port", ["$(DB_SERVICE_PORT)", "$(DB_SERVICE_PORT_SQL)", "${DB_PORT}"])
def test_an_unknown_port_does_not_hide_its_host(port: str) -> None:
    assert targets(deployment("shop/api", args=[f"--target=http://db:{port}"])) == {"shop/db:5432"}
