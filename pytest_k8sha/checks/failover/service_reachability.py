"""Checks that pods in each cluster resolve and reach the services: they may not know a name that this machine resolves.

One pod in each cluster sends the requests: with its own name server, from its node, and under the NetworkPolicies that
apply to it.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.endpoints import TIMES
from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import K8shaError, NotEvaluated
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.probes.clients.pod_requests import RelayedHttpRequest
from pytest_k8sha.experiments.probes.clients.protocols import Result
from pytest_k8sha.experiments.probes.one_shot import TIMEOUT, Replies, Reply
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import Target

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.connections.probing.agnhost import Agent, Lane
    from pytest_k8sha.experiments.federation.plan import Plan, ServicePlan


KNOWN = "kubernetes.default.svc:443"
"""An address that pods of every cluster can resolve and reach: the positive control for a failed request."""

AUTHORITIES = "authorities"
"""The name of the ConfigMap, the volume and the folder with the CA files."""


@dataclass(frozen=True)
class ServiceReachability:
    """The result of a pod's requests to a service: ``well`` is None if it is inconclusive."""

    name: str
    well: bool | None
    seen: str


@check(
    "FLT-NET-003",
    "The pods of every cluster resolve every declared service and get a response in time",
    severity="high",
    impact="exercise",
    why="Pods have other name servers, routes and policies than the machine that runs the checks, and the calls come "
    "from them.",
    remedy="Test the service from a pod in the cluster that the finding names; check its name server and "
    "NetworkPolicies.",
    controls=NETWORK_CONTROLS,
    causes=[Cause("endpoint-unreachable")],
)
def check_reachability(fleet: Fleet, federation_plan: Plan, judge: Judge) -> None:
    """A name that resolves on this machine may not resolve in a pod. The check therefore runs one pod
    in each cluster, in a temporary namespace. The pod sends three requests to every declared
    service, using that cluster's DNS, routes and NetworkPolicies.

    - HTTP and HTTPS must return status 200 and the text in `expect`. For TCP, a connection is
      enough.
    - A failure counts only if the same pod can connect to `kubernetes.default.svc`. A cluster whose
      nodes do not run pods is listed as not evaluated.
    - The pod verifies the certificate against `ca`, or against the certificate authorities in the
      probe image. If these do not include the issuer, the service is inconclusive.
    - Latencies include the path from this machine to the pod. A service that is too slow only
      because of that path is inconclusive.
    - The check uses one pod on one node of each cluster. The pod does not have your labels, so
      policies that select your pods do not apply to it. It does not check which cluster an address
      belongs to. FLT-DNS-001 does.
    """
    judge_pods(judge, fleet, federation_plan.services)


def judge_pods(judge: Judge, fleet: Mapping[str, Cluster], services: Sequence[ServicePlan]) -> None:
    """Requests every service from a pod of each cluster, and judges the answers. Clusters run in parallel."""
    if not services:
        raise NotEvaluated(
            "no service is declared", remedy="declare `services` in the federation plan"
        )

    real = {}
    for name, cluster in fleet.items():
        missing = cluster.capabilities.missing(["nodes:real"])
        # If nodes cannot be listed, try anyway.
        if missing and "nodes" in cluster.capabilities.counts:
            judge.skipped(f"pods of {name}", missing[0])
        else:
            real[name] = cluster

    with ThreadPoolExecutor(max(1, len(real))) as pool:
        futures = {name: pool.submit(ask, cluster, services) for name, cluster in real.items()}

    for name, future in futures.items():
        try:
            answers, control_problem = future.result()
        except K8shaError as error:
            judge.inconclusive(ObjectRef.for_name(f"pods of {name}"), str(error))
            continue

        proved = judge.control(
            not control_problem, f"a pod of {name} connects to {KNOWN} ({control_problem})"
        )
        for answer in answers:
            subject = f"{answer.name} from a pod of {name}"
            ref = ObjectRef.for_name(f"{answer.name} from {name}")
            if answer.well:
                judge.passed(subject, answer.seen, about=ref)
            elif answer.well is None or not proved:
                judge.inconclusive(subject, answer.seen, about=ref)
            else:
                judge.failed(
                    subject, seen=answer.seen, name=ref.name, code="service-unreachable", about=ref
                )


def ask(cluster: Cluster, services: Sequence[ServicePlan]) -> tuple[list[ServiceReachability], str]:
    """Requests each service from a new pod, and returns the results and the error of the positive control. `KNOWN` is
    tried only if a request failed; the error is otherwise empty.

    Raises `K8shaError` if no pod can send requests.
    """
    image = tenant_pods.ensure_image(cluster)
    tcp = [service for service in services if service.target.describe()["kind"] == "tcp"]
    web = [service for service in services if service not in tcp]
    files = list(dict.fromkeys(service.ca for service in web))
    with ExitStack() as stack:
        namespace = cluster.create_namespace("k8sha-ask")
        stack.callback(cluster.delete_namespace, namespace, wait=False)
        data = {str(number): file.read_text() for number, file in enumerate(files, 1) if file}
        cluster.resource("v1", "ConfigMap").create(
            {"metadata": {"name": AUTHORITIES}, "data": data}, namespace
        )
        (pod,) = stack.enter_context(
            tenant_pods.serving(cluster, [_client_pod(image, namespace, files)])
        )
        answers = []
        for number, file in enumerate(files, 1):
            agent = replace(tenant_pods.agent(cluster, pod), port=tenant_pods.PORT + number)
            answers += _ask_by_http(agent, [service for service in web if service.ca == file])

        answers += [_ask_by_tcp(cluster, pod, service) for service in tcp]
        failed = any(answer.well is False for answer in answers)
        return answers, _connect(cluster, pod, KNOWN, TIMEOUT) if failed else ""


def _client_pod(image: str, namespace: str, files: Sequence[Path | None]) -> Object:
    """Returns a pod with the agent, and for each CA file an HTTP proxy container that trusts only that file."""
    pod = probe_pods.pod_of(nonce("ask"), {}, None, image, (tenant_pods.PORT,))
    pod["metadata"]["namespace"] = namespace
    pod["spec"]["volumes"] = [{"name": AUTHORITIES, "configMap": {"name": AUTHORITIES}}]
    (agent,) = pod["spec"]["containers"]
    for number, file in enumerate(files, 1):
        port = tenant_pods.PORT + number
        container = {
            **agent,
            "name": f"p{port}",
            "args": ["no-snat-test-proxy", f"--port={port}"],
            "ports": [],
        }
        if file:
            trusted = {"SSL_CERT_FILE": f"/{AUTHORITIES}/{number}", "SSL_CERT_DIR": "/none"}
            container["env"] = [{"name": name, "value": value} for name, value in trusted.items()]
            container["volumeMounts"] = [{"name": AUTHORITIES, "mountPath": f"/{AUTHORITIES}"}]
        pod["spec"]["containers"].append(container)
    return pod


def _ask_by_http(agent: Agent, services: Sequence[ServicePlan]) -> list[ServiceReachability]:
    """Sends all requests at once, so that none reuses another one's connection.

    The last target is the pod itself, which shows that the tunnel works and how much latency it adds.
    """
    itself = Target(f"http://127.0.0.1:{tenant_pods.PORT}/hostname", expect=agent.pod.name)
    plain_targets = [*(service.target for service in services), itself]
    targets = [
        RelayedHttpRequest({**target.describe(), "agent": tenant_pods.PORT})
        for target in plain_targets
    ]

    def proxy_responds() -> bool:
        (lane,) = agent.batch([targets[-1].errand("")], TIMEOUT)
        return _result_of(targets[-1], "", lane).outcome is RequestOutcome.OK

    eventually(proxy_responds, what="the pod can send HTTP requests", timeout=probe_pods.ANSWERS)
    requests = [(target, secrets.token_hex(6)) for target in targets for _ in range(TIMES)]
    lanes = agent.batch([target.errand(marker) for target, marker in requests], TIMEOUT)
    if not all(lane.done for lane in lanes):  # the tunnel to the pod may be what timed out
        eventually(proxy_responds, what="the pod can still send HTTP requests", timeout=TIMEOUT)

    measured = []
    for (target, marker), lane in zip(requests, lanes, strict=True):
        result = _result_of(target, marker, lane)
        measured.append(Reply(result, lane.latency or TIMEOUT))
    *replies, own_replies = [
        Replies(measured[start : start + TIMES]) for start in range(0, len(measured), TIMES)
    ]
    overhead = max(reply.seconds for reply in own_replies)
    return [
        _answer_of(service, batch, overhead)
        for service, batch in zip(services, replies, strict=True)
    ]


def _result_of(target: RelayedHttpRequest, marker: str, lane: Lane) -> Result:
    if lane.problem:
        return Result(RequestOutcome.MISSED, detail=lane.problem)
    if lane.answered is None:
        return Result(RequestOutcome.TIMEOUT, detail=f"no answer in {TIMEOUT:g} s")
    return target.heard(marker, lane.status, lane.body)


def _answer_of(service: ServicePlan, replies: Replies, overhead: float) -> ServiceReachability:
    """Evaluates the replies. ``overhead`` is the latency that the tunnel to the pod may have added."""
    name = service.target.name
    worst = replies.worst
    took = replies.latency
    if worst.outcome is not RequestOutcome.OK:
        # A request that could not be sent says nothing about the service.
        well = None if worst.outcome is RequestOutcome.MISSED else False
        return ServiceReachability(name, well, f"{worst.outcome}: {worst.detail}")

    summary = f"answers in {1000 * took:.0f} ms, {1000 * service.within:.0f} ms allowed"
    if took - overhead <= service.within < took:
        return ServiceReachability(
            name, None, f"{summary}; the tunnel to the pod may account for {1000 * overhead:.0f} ms"
        )

    return ServiceReachability(name, took <= service.within, summary)


def _ask_by_tcp(cluster: Cluster, pod: Object, service: ServicePlan) -> ServiceReachability:
    """Checks that most connections open in time, by the pod's own clock, and that none is refused."""
    request = service.target.describe()
    within = min(service.within, TIMEOUT)
    address = join_host_port(request["host"], request["port"])
    try:
        problems = [_connect(cluster, pod, address, within) for _ in range(TIMES)]
    except K8shaError as error:
        return ServiceReachability(service.target.name, None, str(error))

    name = service.target.name
    late = problems.count("TIMEOUT")
    refused = next((problem for problem in problems if problem not in {"", "TIMEOUT"}), "")
    if refused:
        return ServiceReachability(name, well=False, seen=f"no connection: {refused}")

    summary = (
        f"{TIMES - late} of {TIMES} connections were established within {1000 * within:.0f} ms"
    )
    return ServiceReachability(name, late <= TIMES // 2, summary)


def _connect(cluster: Cluster, pod: Object, address: str, seconds: float) -> str:
    """Connects from the pod. Returns the error of agnhost's ``connect``; empty on success."""
    agent = pod["spec"]["containers"][0]["name"]
    done = tenant_pods.call(
        cluster.client, pod, "connect", address, f"--timeout={seconds:f}s", container=agent
    )
    if done.code == 0:
        return ""
    return done.stderr.strip() or f"it exited with code {done.code}"
