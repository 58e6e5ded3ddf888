# Kubeconfigs that kubectl and k8sha are given side by side (see ../kubectl/test_kubectl.py). Words in capitals, such as SERVER or
# CA_DATA, are replaced (see ../login_server.py).
#
# case      what it is about
# user      the user of the kubeconfig
# exec      the user's credential plugin: these fields beside those of a working one, ./login
# answers   what ./login prints as the status; NUMBER is how often it was called. exits: it fails with this code
# cluster   fields beside the server and its authority; one that is null is taken away
# files     further files of the folder; their modes are 0755
# load      what KUBECONFIG names, when that is not only `config`; home: it is not set, and `config` lies in ~/.kube
# text      the whole `config`; encoding: how it is written
# env       variables of the environment
# requests  how many requests one process sends (default 1)
# refused   both refuse and send nothing; both reasons match this expression
# types     both run on a terminal, where this is typed
# inside    both run as in a pod, with the credentials of its service account

- case: a token
  user: {token: T}
- case: a token with punctuation
  user: {token: "a-b._~+/="}
- case: a certificate in the file
  user: {client-certificate-data: JANE_CERT_DATA, client-key-data: JANE_KEY_DATA}
- case: a certificate in files with relative paths
  user: {client-certificate: pki/jane.crt, client-key: ./pki/../pki/jane.key}
  files: {pki/jane.crt: JANE_CERT_PEM, pki/jane.key: JANE_KEY_PEM}
- case: a certificate and a token
  user: {client-certificate-data: JANE_CERT_DATA, client-key-data: JANE_KEY_DATA, token: T}
- case: a certificate without its key
  user: {client-certificate-data: JANE_CERT_DATA}
  refused: client-key.* must be specified
- case: a certificate both in the file and beside it
  user: {client-certificate-data: JANE_CERT_DATA, client-certificate: jane.crt, client-key-data: JANE_KEY_DATA}
  files: {jane.crt: JANE_CERT_PEM}
  refused: both specified
- case: a certificate file that is not there
  user: {client-certificate: jane.crt, client-key: jane.key}
  refused: jane.crt.*no such file
- case: a certificate with the key of another
  user: {client-certificate-data: JANE_CERT_DATA, client-key-data: JOE_KEY_DATA}
  refused: private key does not match|KEY_VALUES_MISMATCH
- case: a name and a password
  user: {username: jane, password: "a:b"}
- case: a password beyond ASCII
  user: {username: jürgen, password: "geheim €"}
- case: a password and a token
  user: {username: jane, password: p, token: T}
  refused: more than one authentication method
- case: no credentials
  user: {}
  refused: "Username|no credentials"

- case: a token file that ends in a newline
  user: {tokenFile: token}
  files: {token: "T\n"}
- case: a token file beside a token
  user: {tokenFile: token, token: old}
  files: {token: "new\n"}
- case: a token file that is not there, beside a token
  user: {tokenFile: token, token: T}
- case: a token file that is not there
  user: {tokenFile: token}
  refused: token.*no such file
- case: an empty token file
  user: {tokenFile: token}
  files: {token: "\n"}
  refused: Authorization|is empty

- case: acting as somebody else
  user: {token: T, as: viewer}
- case: acting as somebody else with groups, uid and extra fields
  user:
    token: T
    as: viewer
    as-uid: "7"
    as-groups: [readers, "system:authenticated"]
    as-user-extra: {example.com/team: [a, b], "weird key%!": [c]}
- case: acting as somebody whose name is beyond ASCII
  user: {token: T, as: jürgen €}
- case: groups to act with and nobody to act as
  user: {token: T, as-groups: [readers]}
  refused: without impersonating a user|without `as`
- case: a certificate that acts as somebody else
  user: {client-certificate-data: JANE_CERT_DATA, client-key-data: JANE_KEY_DATA, as: viewer, as-groups: [readers]}

- case: a plugin that returns a token
  exec: {}
  answers: {token: T}
- case: a plugin for all requests of a process
  exec: {}
  answers: {token: TNUMBER, expirationTimestamp: "2099-01-01T00:00:00Z"}
  requests: 3
- case: a plugin whose credentials have ended before the next request
  exec: {}
  answers: {token: TNUMBER, expirationTimestamp: "2001-01-01T00:00:00Z"}
  requests: 3
- case: a plugin whose credentials are refused
  exec: {}
  answers: {token: stale}
  refused: logged in|401
- case: a plugin that returns a certificate
  exec: {}
  answers: {clientCertificateData: JANE_CERT_PEM, clientKeyData: JANE_KEY_PEM}
- case: a plugin that returns a certificate and a token
  exec: {}
  answers: {clientCertificateData: JANE_CERT_PEM, clientKeyData: JANE_KEY_PEM, token: T}
- case: a plugin that returns a certificate without its key
  exec: {}
  answers: {clientCertificateData: JANE_CERT_PEM}
  refused: not both|with its key
- case: a plugin that returns no certificate
  exec: {}
  answers: {clientCertificateData: a, clientKeyData: b}
  refused: failed parsing client key/certificate|certificate.*cannot be read
- case: a plugin that returns nothing
  exec: {}
  answers: {}
  refused: (didn't return|returned neither) a token
- case: a plugin that fails
  exec: {}
  exits: 255
  refused: login (failed with exit code|exited with code) 255
- case: a plugin that is not installed
  exec: {command: k8sha-no-such-login, installHint: "brew install it"}
  refused: k8sha-no-such-login .*not (found|installed)[\s\S]*brew install it
- case: a plugin that is not where its path says
  exec: {command: ./bin/login, installHint: "brew install it"}
  refused: bin/login.*(no such file|not installed)
- case: a plugin on PATH
  exec: {command: login}
  env: {PATH: "FOLDER:/usr/bin:/bin"}
  answers: {token: T}
- case: a plugin with arguments and variables
  exec: {args: [get-token, a b], env: [{name: CLUSTER, value: shop}, {name: PATH, value: /nowhere}]}
  files: {login: "#!/bin/sh\n/bin/echo '{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\",\"status\":{\"token\":\"'$1-$CLUSTER-$#'\"}}'\n"}
- case: a plugin that is told the cluster
  exec: {provideClusterInfo: true}
  answers: {token: T}
  cluster:
    extensions: [{name: client.authentication.k8s.io/exec, extension: {audience: shop}}, {name: other, extension: 1}]
- case: a plugin that is told a cluster with a proxy and a name
  exec: {provideClusterInfo: true}
  answers: {token: T}
  cluster: {server: "https://NAMED/", tls-server-name: NAME, proxy-url: "http://PROXY"}
- case: a plugin of v1beta1
  exec: {apiVersion: client.authentication.k8s.io/v1beta1, interactiveMode: null}
  answers: {token: T}
- case: a plugin of v1alpha1
  exec: {apiVersion: client.authentication.k8s.io/v1alpha1}
  answers: {token: T}
  refused: apiVersion.*v1alpha1
- case: a plugin of v1 that answers in v1beta1
  exec: {}
  files: {login: "#!/bin/sh\necho '{\"apiVersion\":\"client.authentication.k8s.io/v1beta1\",\"kind\":\"ExecCredential\",\"status\":{\"token\":\"T\"}}'\n"}
  refused: v1beta1
- case: a plugin of v1 without interactiveMode
  exec: {interactiveMode: null}
  answers: {token: T}
  refused: interactiveMode must be specified
- case: a plugin with an interactiveMode that there is not
  exec: {interactiveMode: Sometimes}
  answers: {token: T}
  refused: interactiveMode.*Sometimes
- case: a plugin that uses a terminal where there is one
  exec: {interactiveMode: IfAvailable}
  answers: {token: T}
- case: a plugin that needs a terminal
  exec: {interactiveMode: Always}
  answers: {token: T}
  refused: terminal
- case: a plugin that asks a person
  exec: {interactiveMode: Always}
  types: "secret\n"
  files:
    login: |
      #!/bin/sh
      cd "$(dirname "$0")" && echo "$(printf %s "$KUBERNETES_EXEC_INFO")" > infos
      echo "the code is on your phone" >&2 && read code
      echo '{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{"token":"'$code'"}}'
- case: a plugin beside a token
  user: {token: fixed}
  exec: {}
  exits: 1
- case: a plugin beside a certificate
  user: {client-certificate-data: JANE_CERT_DATA, client-key-data: JANE_KEY_DATA}
  exec: {}
  exits: 1
- case: a plugin that acts as somebody else
  user: {as: viewer}
  exec: {}
  answers: {token: T}

- case: the provider azure
  user: {auth-provider: {name: azure, config: {apiserver-id: x, client-id: q, tenant-id: z}}}
  refused: azure auth plugin has been removed
- case: the provider gcp
  user: {auth-provider: {name: gcp, config: {access-token: T, expiry: "2099-01-01T00:00:00Z"}}}
  refused: gcp auth plugin has been removed
- case: a provider that there never was
  user: {auth-provider: {name: shop}}
  refused: provider.*"?shop
- case: the provider oidc
  user: {auth-provider: {name: oidc, config: {idp-issuer-url: "https://SERVER", client-id: k, id-token: ID_TOKEN}}}
- case: the provider oidc with a token that has ended
  user:
    auth-provider:
      name: oidc
      config:
        idp-issuer-url: https://SERVER/
        idp-certificate-authority-data: CA_DATA
        client-id: "kube:a"
        client-secret: "s&t"
        id-token: OLD_TOKEN
        refresh-token: "again/"
- case: the provider oidc with a token that has ended and no other
  user: {auth-provider: {name: oidc, config: {idp-issuer-url: "https://SERVER", client-id: k, id-token: OLD_TOKEN}}}
  refused: no valid id-token
- case: the provider oidc without an issuer
  user: {auth-provider: {name: oidc, config: {client-id: k, id-token: ID_TOKEN}}}
  refused: idp-issuer-url
- case: a provider beside a plugin
  user: {auth-provider: {name: oidc}}
  exec: {}
  answers: {token: T}
  refused: in combination with an exec plugin

- case: a server below a path
  user: {token: T}
  cluster: {server: "https://SERVER/k8s/clusters/c-1/"}
- case: a server by a name
  user: {token: T}
  cluster: {server: "https://localhost:PORT"}
- case: an authority in a file
  user: {token: T}
  cluster: {certificate-authority-data: null, certificate-authority: ca.crt}
  files: {ca.crt: CA_PEM}
- case: an authority that is not there
  user: {token: T}
  cluster: {certificate-authority-data: null, certificate-authority: ca.crt}
  refused: ca.crt.*no such file
- case: a server that nobody vouches for
  user: {token: T}
  cluster: {certificate-authority-data: null}
  refused: certificate.*(unknown authority|verify failed)
- case: any certificate is good
  user: {token: T}
  cluster: {certificate-authority-data: null, insecure-skip-tls-verify: true}
- case: any certificate is good, and there is an authority
  user: {token: T}
  cluster: {insecure-skip-tls-verify: true}
  refused: insecure.*(not allowed|cannot be combined)|not allowed.*insecure
- case: a certificate for another name
  user: {token: T}
  cluster: {server: "https://NAMED"}
  refused: certificate.*(valid for|doesn't contain|mismatch)
- case: tls-server-name
  user: {token: T}
  cluster: {server: "https://NAMED", tls-server-name: NAME}
- case: tls-server-name with any certificate
  user: {token: T}
  cluster: {server: "https://NAMED", tls-server-name: other.test, certificate-authority-data: null, insecure-skip-tls-verify: true}

- case: a proxy
  user: {token: T}
  cluster: {proxy-url: "http://PROXY"}
- case: a proxy that wants a password
  user: {token: T}
  cluster: {proxy-url: "http://jane:a%20b@PROXY"}
- case: a proxy that knows the server's name
  user: {token: T}
  cluster: {server: "https://NAME:6443", proxy-url: "http://PROXY"}
- case: a proxy by SOCKS
  user: {token: T}
  cluster: {server: "https://NAME:6443", proxy-url: "socks5://PROXY"}
- case: a proxy by a protocol that there is not
  user: {token: T}
  cluster: {proxy-url: "ftp://PROXY"}
  refused: proxy-url.*ftp
- case: a proxy of the environment
  user: {token: T}
  cluster: {server: "https://NAME:6443"}
  env: {HTTPS_PROXY: "http://PROXY", HTTP_PROXY: "http://NAMED"}
- case: a proxy of the environment is not for this machine
  user: {token: T}
  env: {HTTPS_PROXY: "http://PROXY"}
- case: a proxy of the environment beside one of the kubeconfig
  user: {token: T}
  cluster: {proxy-url: "http://PROXY"}
  env: {HTTPS_PROXY: "http://NAMED", NO_PROXY: "*"}

- case: several files
  user: {token: second}
  load: [missing, first, config, first]
  files:
    first: |
      users: [{name: u, user: {token: first}}]
- case: several files, and relative paths in one of another folder
  load: [config, other/users]
  text: |
    {current-context: c, contexts: [{name: c, context: {cluster: k, user: u}}],
     clusters: [{name: k, cluster: {server: "https://SERVER", certificate-authority-data: CA_DATA}}]}
  files:
    other/users: |
      users: [{name: u, user: {tokenFile: token}}]
    other/token: T
    token: wrong
- case: several files that name a current context
  user: {token: T}
  load: [first, config]
  files:
    first: |
      {current-context: d, contexts: [{name: d, context: {cluster: k, user: v}}], users: [{name: v, user: {token: V}}]}
- case: an empty file among several
  user: {token: T}
  load: [empty, config]
  files: {empty: ""}
- case: a file that is no kubeconfig among several
  user: {token: T}
  load: [config, other]
  files: {other: "- a\n- b\n"}
  refused: other
- case: the file of the home directory
  user: {token: T}
  home: true
- case: a file in UTF-16
  user: {token: T}
  encoding: utf-16
- case: a file in UTF-8 with a byte order mark
  user: {token: T}
  encoding: utf-8-sig
- case: a file in JSON
  text: |
    {"kind": "Config", "apiVersion": "v1", "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "k",
     "user": "u"}}], "clusters": [{"name": "k", "cluster": {"server": "https://SERVER", "certificate-authority-data":
     "CA_DATA"}}], "users": [{"name": "u", "user": {"token": "T"}}]}
- case: a file of another kind
  text: |
    {kind: Pod, apiVersion: v1}
  refused: Pod
- case: two users of one name
  text: |
    {current-context: c, contexts: [{name: c, context: {cluster: k, user: u}}],
     clusters: [{name: k, cluster: {server: "https://SERVER", certificate-authority-data: CA_DATA}}],
     users: [{name: u, user: {token: A}}, {name: u, user: {token: B}}]}
  refused: duplicate name|twice
- case: a token that is a number
  user: {token: 7}
  refused: token.*(string|text)
- case: a current context that is not there
  text: |
    {current-context: d, contexts: [{name: c, context: {cluster: k, user: u}}],
     clusters: [{name: k, cluster: {server: "https://SERVER"}}], users: [{name: u, user: {token: T}}]}
  refused: context.*d
- case: the service account of a pod
  inside: {token: "T\n"}
  load: [missing]
- case: a kubeconfig in a pod
  inside: {token: wrong}
  user: {token: T}
