"""The remedies for a PostgreSQL cluster that does not survive the loss of its leader."""

from pytest_k8sha.experiments.databases.failover_trial import FailoverRemedies

STANDBY = "run two members or more, and let Patroni or an operator promote one automatically"
SYNCHRONOUS = (
    "run three members, so that writes continue while one is down; when both replicas are streaming, set "
    "synchronous_standby_names to 'ANY 1 (*)', or the equivalent of the operator, and synchronous_commit to on"
)
_PROXY = (
    "in PgBouncer, connect to the Service for writes, and set server_login_retry = 1, server_connect_timeout = 3 and "
    "server_lifetime = 10, so that it leaves a primary that was demoted (under Zalando's operator: in the template of "
    f"your own spec.connectionPooler.dockerImage); otherwise {FailoverRemedies.proxy}"
)

FAILOVER_REMEDIES = [
    FailoverRemedies("PostgreSQL", outage=STANDBY, data_loss=SYNCHRONOUS, proxy=_PROXY)
]
