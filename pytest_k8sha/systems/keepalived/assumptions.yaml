system: Keepalived
source: https://github.com/acassen/keepalived
versions: [v2.2.7]
groups: []
page: network-infrastructure.md
read: keepalived.conf, as a file or in a ConfigMap; the addresses of its hosts, through commands that you declare
levels: [manifests, state, behaviour]
ran: 2.2.7
assumed:
  tracking:
    is: [track_script, track_process, track_file]
    at: doc/man/man5/keepalived.conf.5.in
    says: make an instance depend on a program; a failure with a `weight` changes only the priority
  router:
    is: virtual_router_id
    at: doc/man/man5/keepalived.conf.5.in
    says: a number from 1 to 255; an instance ignores the advertisements of other ids
  password:
    is: auth_pass
    at: doc/man/man5/keepalived.conf.5.in
    says: only its first eight characters are used
not_judged:
- the keywords that no rule names; run `keepalived -t` too
- templates, and files with `include`, parameters or `@` conditions
- two holders for less than half a second, or between two readings
- the loss of a whole host, and a partition between the hosts
