system: HAProxy
source: https://github.com/haproxy/haproxy
versions: [v2.6.0, v3.4.0]
groups: []
page: network-infrastructure.md
read: haproxy.cfg, as a file or in a ConfigMap; the runtime API, by which `k8sha failover gate` moves traffic
levels: [manifests, state, behaviour]
ran: 2.6.12
notes:
- >-
  The linter reads `haproxy*.cfg` as a file, in a ConfigMap, and between the documents of a YAML file. It lists
  templates and files without a section as not checked.
- >-
  [The gate](failover.md#the-reference-mechanism) selects the backend through HAProxy's runtime API, and uses HTTP to
  reach the members. It checks each member every 30 s, with a timeout of 10 s. A member is down after three consecutive
  failures. If the health URL contains `{nonce}`, the response must echo it, which rules out cached responses.
- >-
  After a failover, automatic failovers pause for 300 s. After three of them, they stop until an operator sends a
  command. For a failback, the primary must have been healthy for an hour. A drained member does not take over until you
  tell it to serve again, and the status shows this. All of these values are under `mechanism.gate`.
- >-
  The active member holds a write lease for `lease` (15 s), and renews it continuously with `POST CONTROL/lease`. Each
  renewal carries the `word` from the previous response, so that a delayed request is detected. Another member gets the
  lease only after it was released or has expired. The holder's timer starts before the gate's, so an isolated member
  stops writing before its successor starts.
- >-
  The gate keeps its state across a restart. A HAProxy that it started exits with it. To use one that is already
  running, set `socket`; `--config` prints the configuration that it needs. Use `weight` to distribute reads across
  members.
lint:
  LNT-057: syntax errors, such as an unknown backend
  LNT-058: for servers on port 6443, a missing or weak health check, `mode http`, and an idle timeout that ends watches
  LNT-060: a statistics page with a common password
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
