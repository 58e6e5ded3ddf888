# Finds the port, the TLS settings and the credentials of the server in this container. Runs after `Login.shell`.

for process in /proc/[0-9]*; do
  read -r name < "$process/comm" && case $name in mongod | mongos) options=$(tr '\0=' '\n\n' < "$process/cmdline"); break ;; esac
done 2> /dev/null
option() { printf '%s\n' "$options" | sed -En "/^--?($1)\$/{n;p;}" | head -n 1; }
config=$(cat "$(option 'f|config')" 2> /dev/null)
setting() { { option "$1"; printf '%s\n' "$config" | sed -En "s/^ *($2): *[\"']?([^\"' ]+).*/\2/p"; } | head -n 1; }

case $options$config in *shardsvr*) default_port=27018 ;; *configsvr*) default_port=27019 ;; *) default_port=27017 ;; esac
K8SHA_PORT=${login_port:-$(setting port port)}
K8SHA_PORT=${K8SHA_PORT:-$default_port}

K8SHA_TLS= K8SHA_CERTIFICATE=
case $options$config in *requireTLS* | *requireSSL*)
  K8SHA_TLS=true K8SHA_CERTIFICATE=$(setting 'tlsCertificateKeyFile|sslPEMKeyFile' 'certificateKeyFile|PEMKeyFile') ;;
esac

# The first source that has a password wins. The restore plan may replace its user, or both.
K8SHA_USER= K8SHA_PASSWORD=
try() { [ -n "$K8SHA_PASSWORD" ] || [ -z "$2" ] || K8SHA_USER=${1:-root} K8SHA_PASSWORD=$2; }
percona=/etc/users-secret/MONGODB_DATABASE_ADMIN
try "$(first_of MONGO_INITDB_ROOT_USERNAME MONGODB_INITDB_ROOT_USERNAME)" \
  "$(first_of MONGO_INITDB_ROOT_PASSWORD MONGODB_INITDB_ROOT_PASSWORD)"
try "$(first_of MONGODB_ROOT_USER)" "$(first_of MONGODB_ROOT_PASSWORD)"
try "$(first_of MONGODB_INITIAL_PRIMARY_ROOT_USER)" "$(first_of MONGODB_INITIAL_PRIMARY_ROOT_PASSWORD)"
try "$(cat ${percona}_USER 2> /dev/null)" "$(cat ${percona}_PASSWORD 2> /dev/null)"
try __system "$(cat /var/lib/mongodb-mms-automation/authentication/keyfile 2> /dev/null)"
K8SHA_USER=${login_user:-${K8SHA_USER:-root}} K8SHA_PASSWORD=${login_password:-$K8SHA_PASSWORD} K8SHA_SOURCE=admin
if [ "$K8SHA_USER" = __system ]; then
  K8SHA_SOURCE=local K8SHA_PASSWORD=$(printf %s "$K8SHA_PASSWORD" | tr -d ' \t\r\n')
fi
export K8SHA_PORT K8SHA_TLS K8SHA_CERTIFICATE K8SHA_USER K8SHA_PASSWORD K8SHA_SOURCE
print_login() { printf '%s\n' "$K8SHA_PORT" "$K8SHA_TLS" "$K8SHA_SOURCE" "$K8SHA_USER" "$K8SHA_PASSWORD" .; }
