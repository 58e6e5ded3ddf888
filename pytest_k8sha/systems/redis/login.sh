variable=${1:-} files=${2:-} monitored=${3:-}
cli=$(command -v valkey-cli || command -v redis-cli) || exit 127

# The server shows its address in its process title. A sidecar would reach the pod's other server on the default port.
for file in /proc/[0-9]*/comm; do
  read -r name 2> /dev/null < "$file" || continue
  case $name in redis-se* | valkey-se*) ;; *) continue ;; esac
  address=$(tr '\0' ' ' < "${file%comm}cmdline" | sed -nE 's/^[^ ]+ ([^ ]+:[0-9]+)( .*)?$/\1/p')
  [ -z "$address" ] || break
done
host=${address%:*} port=${address##*:}
case $host in '' | '*' | 0.0.0.0) host=127.0.0.1 ;; ::*) host=::1 ;; esac

set --
case $(first_of REDIS_TLS_ENABLED VALKEY_TLS_ENABLED REDIS_SENTINEL_TLS_ENABLED VALKEY_SENTINEL_TLS_ENABLED TLS_MODE) in
  yes | true)
    for name in VALKEY_SENTINEL_TLS REDIS_SENTINEL_TLS VALKEY_TLS REDIS_TLS; do
      eval "cert=\${${name}_CERT_FILE:-\$cert} key=\${${name}_KEY_FILE:-\$key} ca=\${${name}_CA_FILE:-\$ca}"
    done
    cert=${cert:-$REDIS_TLS_CERT} key=${key:-$REDIS_TLS_CERT_KEY} ca=${ca:-${REDIS_TLS_CA_CERT:-$REDIS_TLS_CA_KEY}}
    tls_port=$(first_of REDIS_TLS_PORT VALKEY_TLS_PORT REDIS_TLS_PORT_NUMBER VALKEY_TLS_PORT_NUMBER)
    case $tls_port in '' | *[!0-9]*) ;; *) port=$tls_port ;; esac
    set -- --tls ${cert:+--cert "$cert" --key "$key"} ${ca:+--cacert "$ca"}
    ;;
esac
set -- "$cli" -h "${login_host:-$host}" -p "${login_port:-${port:-6379}}" ${login_user:+--user "$login_user"} "$@"

password=${login_password:-$(first_of $variable REDISCLI_AUTH VALKEYCLI_AUTH REDIS_PASSWORD VALKEY_PASSWORD AUTH)}
for file in $files; do
  [ -z "$password" ] || break
  [ -f "$file" ] && [ -r "$file" ] || continue
  password=$(
    cat $(sed -nE "s/^[[:space:]]*include +[\"']?([^\"' ]+).*/\1/p" "$file") "$file" 2> /dev/null |
      sed -nE -e 's/[[:space:]]+$//' -e 's/^[[:space:]]*requirepass[[:space:]]+//p' |
      tail -n 1 | sed -E -e "s/^'(.*)'$/\1/" -e t -e '/^"/{s/^"(.*)"$/\1/;s/\\(["\\])/\1/g;}'
  )
done
unset REDISCLI_AUTH VALKEYCLI_AUTH
[ -z "$password" ] || export REDISCLI_AUTH="$password"
limit=
[ -z "$login_host" ] || ! command -v timeout > /dev/null || limit='timeout 3'

# As the clients of Sentinel do: ask the first one that responds for the primary, and verify its role.
if [ -n "$monitored" ]; then
  for sentinel in $login_host; do
    address=$($limit "$@" -h "$sentinel" --raw SENTINEL GET-MASTER-ADDR-BY-NAME "$monitored" 2> /dev/null < /dev/null)
    host=$(echo "$address" | sed -n 1p) port=$(echo "$address" | sed -n 2p)
    case $port in '' | *[!0-9]*) port= ;; *) break ;; esac
  done
  [ -n "$port" ] || { echo "no Sentinel names a primary" >&2; exit 1; }
  set -- "$@" -h "$host" -p "$port"
  role=$($limit "$@" --raw ROLE 2> /dev/null < /dev/null | head -n 1)
  [ "$role" = master ] || { echo "Sentinel names $host:$port, which does not respond as a primary" >&2; exit 1; }
fi

info=$($limit "$@" INFO server 2>&1 < /dev/null)
case $info in *'without any password configured'* | *'no password is set'*)
  unset REDISCLI_AUTH
  info=$($limit "$@" INFO server 2>&1 < /dev/null)
esac
case $info in '# Server'*) ;; *) printf '%s\n' "$info" | head -n 1 >&2; exit 1 ;; esac
