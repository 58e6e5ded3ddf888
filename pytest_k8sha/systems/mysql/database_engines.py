"""Registers MySQL, which includes MariaDB and Percona Server."""

from pytest_k8sha.extension import Engine
from pytest_k8sha.systems.mysql.dumps import MysqlDatabase
from pytest_k8sha.systems.mysql.session import connect

MYSQL = Engine(
    name="MySQL",
    programs=frozenset({"mysqld", "mariadbd"}),
    keywords="mysql|mariadb|galera|xtradb|percona-server(?!-mongodb)",
    images="mysql(-server)?|(community|enterprise)-server|mariadb(-galera)?|percona(-server|-xtradb-cluster)?",
    port=3306,
    connect=connect,
    managers=r"orchestrator|masterha|maxscale|mysqlfailover|replication-manager|vtorc|xenon|garbd"
    r"|reset (slave|replica) all|set (global|persist) (super_)?read_only ?= ?(0|off)",
    database_class=MysqlDatabase,
    proxies="proxysql|maxscale|router|haproxy",
    proxy_ports=frozenset({6033, 6446}),
)

DATABASE_ENGINES = [MYSQL]
