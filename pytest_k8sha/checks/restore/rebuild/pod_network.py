"""Whether network policies would let the pod of a recovery reach its store, the cluster DNS and the API server."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property, partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.hosts import CLOUD_STORAGE, Hosts
from pytest_k8sha.checks.restore.coverage.stores import host_and_port
from pytest_k8sha.checks.restore.rebuild.egress import ANYWHERE, Destination, Egress
from pytest_k8sha.clusters.dependencies.addresses import Address
from pytest_k8sha.clusters.dependencies.services import Services, split_cluster_suffix
from pytest_k8sha.clusters.providers.twin import origin
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.endpoints import endpoints_in, slices_of
from pytest_k8sha.core.network.addresses import is_ip_address
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.network.calls.network import Network

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.rebuild.egress import EgressResult
    from pytest_k8sha.checks.restore.rebuild.support import RecoveryInput, RecoveryPod
    from pytest_k8sha.models.network.openings import Workload
    from pytest_k8sha.models.network.rules import Rules

_PORTS = {"http": 80, "https": 443}
_CLOUD_SCHEMES = {"s3", "gs", "azure"}
_USUAL_API_SERVER = Destination([443, 6443], is_api_server=True)
_TARGETS = {"store": "the backup store", "dns": "the cluster DNS", "api-server": "the API server"}


class RecoveryNetwork:
    """Judges the connections of recovery pods."""

    def __init__(self, source: RecoveryInput, rules: Rules) -> None:
        self._source = source
        self._network = Network(source.list, rules, is_whole_cluster=source.cluster is not None)
        self._egress = Egress(self._network, source.cluster.cluster if source.cluster else None)

    def findings(self, pod: RecoveryPod) -> Iterator[Finding]:
        if pod.store is not None:
            # A variable in a manifest is substituted later.
            url = "" if "$" in pod.store else pod.store.lower()
            host, port = host_and_port(url)
            yield self._store(pod, url.partition("://")[0], host, port)
            if not is_ip_address(host):
                yield self._to_pods(pod, "dns", self._egress.to_dns)

        if pod.needs_api_server:
            yield self._to_address(pod, "api-server", self._api_server_for(pod))

    def _api_server_for(self, pod: RecoveryPod) -> Destination:
        """Returns the endpoints of the Service ``default/kubernetes``, unless the policies know another address."""
        endpoints = self._api_server
        client = self._egress.client(pod.template, pod.subject.namespace)
        if self._egress.peers(client, endpoints) or self._peers_of_counterpart(pod, endpoints):
            return endpoints

        # A proxy in front of the API server has another address, and perhaps one of the usual ports. A rule for those
        # can be missing, but only a pod that runs with it shows that it is enough.
        is_running = pod.counterpart is not None and "status" in pod.counterpart
        lacks_rule = not self._egress.peers(client, _USUAL_API_SERVER)
        if (is_running or lacks_rule) and self._peers_of_counterpart(pod, _USUAL_API_SERVER):
            return _USUAL_API_SERVER._replace(ports=[*endpoints.ports, *_USUAL_API_SERVER.ports])
        return endpoints._replace(ips=())

    def _store(self, pod: RecoveryPod, scheme: str, host: str, port: int) -> Finding:
        if scheme in _CLOUD_SCHEMES or CLOUD_STORAGE.search(host):
            ports = [port or _PORTS.get(scheme, 443)]
            destination = Destination(ports, is_public=True)
            if not self._peers_of_counterpart(pod, destination):
                destination = Destination(ports)  # a private endpoint of the cloud's service
            return self._to_address(pod, "store", destination)
        if not host or is_redacted(host):
            return self._to_address(pod, "store", Destination(may_be_pod=True))

        port = port or _PORTS.get(scheme, 0)
        address = Address(host, port, is_certain=True, may_be_outside=True)
        target, service_port = self._services.resolve(address, pod.subject.namespace) or ("", 0)
        service = self._network.services.get(target)
        endpoints = self._network.endpoints(service, service_port) if service else []
        if endpoints:
            evaluate = partial(self._egress.to_pods, endpoints=endpoints)
            return self._to_pods(pod, "store", evaluate, f" ({target}, port {endpoints[0].port})")

        destination = Destination(
            ports=[port] if port else [],
            ips=[host] if is_ip_address(host) else [],
            may_be_pod=self._may_be_pod(host, port, pod.subject.namespace),
        )
        detail = f" ({host}, port {port})" if port else f" ({host})"
        return self._to_address(pod, "store", destination, detail)

    def _may_be_pod(self, host: str, port: int, namespace: str) -> bool:
        if self._source.cluster:
            server = self._source.cluster.shared(Hosts).server_at(host, port, namespace)
            return server.is_inside is not False

        name, suffix = split_cluster_suffix(host)
        return bool(suffix) or name.count(".") < 2

    def _to_pods(
        self,
        pod: RecoveryPod,
        code: str,
        evaluate: Callable[[Workload], EgressResult],
        detail: str = "",
    ) -> Finding:
        result = evaluate(self._egress.client(pod.template, pod.subject.namespace))
        if result.is_allowed:
            return _allowed(pod, code)
        if result.is_allowed is None:
            return _undecided(pod, code, result.reason)

        # A DNS cache on the node, for example, is not modelled. If it is used, a running pod seems denied too.
        doubt = ""
        if code == "dns" and pod.counterpart and "status" in pod.counterpart:
            running = self._egress.client(pod.counterpart, pod.subject.namespace)
            if evaluate(running).is_allowed is False:
                doubt = "the policies deny that to a running pod too"
        return _denied(pod, code, detail, result.reason, doubt, is_ingress=result.is_ingress)

    def _to_address(
        self, pod: RecoveryPod, code: str, destination: Destination, detail: str = ""
    ) -> Finding:
        """Judges a destination that rules match only possibly, by comparing the pod with its counterpart."""
        client = self._egress.client(pod.template, pod.subject.namespace)
        policies = self._egress.restricting(client)
        own = self._egress.peers(client, destination)
        if own is None:
            return _undecided(pod, code, f"{policies} cannot be evaluated for that address")

        today = self._peers_of_counterpart(pod, destination)
        if ANYWHERE in own or (today and own >= today):
            return _allowed(pod, code, is_exact=ANYWHERE in own and not destination.may_be_pod)

        # The rules for a store often resemble one for the API server, so a difference between the pods says little.
        is_lost = bool(today) and not own
        if (own and not today) or (destination.is_api_server and not is_lost):
            return _undecided(pod, code, "its address, as policies see it, is not known")

        doubt = ""
        if own:
            doubt = "the address is not known, and may be one of those that the pod can reach"
        elif not today:
            doubt = "no pod that makes backups is allowed either, so a proxy may be in use"

        reason = f"it is not allowed by {policies}"
        if today:
            reason = f"the pods that make the backups have a rule that it lacks, and {reason}"
        return _denied(pod, code, detail, reason, doubt)

    def _peers_of_counterpart(self, pod: RecoveryPod, destination: Destination) -> set[str]:
        if pod.counterpart is None:
            return set()
        client = self._egress.client(pod.counterpart, pod.subject.namespace)
        return self._egress.peers(client, destination) or set()

    @cached_property
    def _services(self) -> Services:
        return Services(self._source.list("", "Service"))

    @cached_property
    def _api_server(self) -> Destination:
        if self._source.cluster and self._source.cluster.is_copy:
            facts = origin.facts_of(self._source.list("", "Namespace"))
            source_ports = facts.get(origin.API_SERVER_PORTS)
            return _USUAL_API_SERVER._replace(ports=source_ports or _USUAL_API_SERVER.ports)

        everywhere = self._source.list("discovery.k8s.io", "EndpointSlice")
        in_default = [obj for obj in everywhere if obj["metadata"]["namespace"] == "default"]
        slices = list(slices_of("kubernetes", in_default))
        ports = [entry["port"] for obj in slices for entry in obj.get("ports") or ()]
        ips = [ip for endpoint in endpoints_in(slices) for ip in endpoint["addresses"]]
        return Destination(ports, ips, is_api_server=True) if ports else _USUAL_API_SERVER


def _allowed(pod: RecoveryPod, code: str, *, is_exact: bool = True) -> Finding:
    if is_exact:
        return Finding.passed(pod.subject, f"no policy keeps {pod.name} from {_TARGETS[code]}")
    seen = f"{pod.name} has each egress rule by which the backups may reach {_TARGETS[code]}"
    return Finding.passed(pod.subject, seen)


def _undecided(pod: RecoveryPod, code: str, reason: str) -> Finding:
    seen = f"it is not known whether {pod.name} may reach {_TARGETS[code]}: {reason}"
    return Finding.skipped(pod.subject, seen)


def _denied(
    pod: RecoveryPod, code: str, detail: str, reason: str, doubt: str, *, is_ingress: bool = False
) -> Finding:
    target = _TARGETS[code] + detail
    seen = f"{pod.name}, whose pod has the label {pod.selector}, would not reach {target}: {reason}"
    doubt = doubt or pod.doubt

    pods = f"the pods with the label {pod.selector} in namespace {pod.subject.namespace}"
    if is_ingress:
        remedy = f"add an ingress rule for {pods} to the policy of {target}"
    else:
        remedy = f"add a policy that allows egress from {pods} to {target}"
    return Finding.failed(
        pod.subject,
        f"{seen}. However, {doubt}" if doubt else seen,
        remedy=f"{remedy}, and keep the existing rules. If a deny rule matches, exempt these pods from it instead",
        code=f"connection-denied:{code}",
        suggestion=bool(doubt),
    )
