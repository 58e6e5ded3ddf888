system: Keepalived
source: https://github.com/acassen/keepalived
versions: [v2.2.7]
groups: []
page: network-infrastructure.md
read: keepalived.conf, as a file or in a ConfigMap; the addresses of its hosts, through commands that you declare
levels: [manifests, state, behaviour]
ran: 2.2.7
notes:
- >-
  The linter reads `keepalived*.conf` as a file, in a ConfigMap, and between the documents of a YAML file. It lists
  templates and files without a section as not checked. That includes a file with `include`, `@HOST` or `$NAME=` lines.
lint:
  LNT-057: syntax errors, such as an unmatched brace or CR line endings
  LNT-059: >-
    an instance that tracks nothing, a `weight` that is too small for the priorities, and hosts with different router
    ids or passwords
  LNT-060: an `auth_pass` that is cut to eight characters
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
