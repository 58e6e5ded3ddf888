system: HAProxy
source: https://github.com/haproxy/haproxy
versions: [v2.6.0, v3.4.0]
groups: []
page: network-infrastructure.md
read: haproxy.cfg, as a file or in a ConfigMap; the runtime API, by which `k8sha failover gate` moves traffic
levels: [manifests, state, behaviour]
ran: 2.6.12
assumed:
  state:
    is: set server <backend>/<server> state
    at: doc/management.txt
    says: disables or enables a server, without a reload
  sessions:
    is: shutdown sessions server <backend>/<server>
    at: doc/management.txt
    says: ends the requests that a lost server still has
  sections:
    is: [global, defaults, frontend, backend, listen]
    at: doc/configuration.txt
    says: the keywords that begin a section; a proxy inherits the settings of the `defaults` section before it
  health_check:
    is: [option httpchk, check-ssl]
    at: doc/configuration.txt
    says: without the first, a check only connects; without the second, it sends its request in plaintext
  idle_timeout:
    is: timeout tunnel
    at: doc/configuration.txt
    says: replaces the client and server timeouts of an established connection in mode tcp
not_judged:
- the keywords of haproxy.cfg that no rule names; run `haproxy -c` too
- templates, and the health checks of backends whose servers are not on port 6443
- for `k8sha failover gate`, a configuration of your own, except that it has the backends `writers` and `readers`
