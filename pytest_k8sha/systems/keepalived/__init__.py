"""Support for Keepalived."""

from pytest_k8sha.extension import AddOn, System, VirtualAddressSystem

SYSTEM = System(
    "Keepalived",
    __name__,
    provides=[
        AddOn(
            virtual_addresses=[
                VirtualAddressSystem(
                    "keepalived",
                    stop="systemctl stop haproxy",
                    start="systemctl start haproxy",
                    running="pgrep -x haproxy",
                    if_not_moved="name a vrrp_script that checks HAProxy under track_script, give it no weight, "
                    "and keep its interval times its fall below the time limit",
                    if_shared="use the same virtual_router_id and auth_pass on all hosts, and let VRRP "
                    "(IP protocol 112) pass between them; without multicast, list them under unicast_peer",
                )
            ]
        )
    ],
)
