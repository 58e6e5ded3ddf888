command -v psql > /dev/null || exit 127
user=postgres password=$(first_of POSTGRESQL_POSTGRES_PASSWORD POSTGRES_POSTGRES_PASSWORD POSTGRESQL_ADMIN_PASSWORD)
case $(first_of POSTGRESQL_USERNAME POSTGRESQL_USER POSTGRES_USERNAME POSTGRES_USER) in '' | postgres) password= ;; esac
if [ -z "$password" ] || [ "${login_user:-postgres}" != postgres ]; then
  user=$(first_of PATRONI_SUPERUSER_USERNAME PGUSER_SUPERUSER POSTGRESQL_USERNAME POSTGRES_USER)
  password=$(first_of PGPASSWORD PATRONI_SUPERUSER_PASSWORD PGPASSWORD_SUPERUSER POSTGRESQL_PASSWORD POSTGRES_PASSWORD)
fi
export PGUSER="${login_user:-${user:-postgres}}" PGPASSWORD="${login_password:-$password}" PGCONNECT_TIMEOUT=5
export PGPORT="${login_port:-${POSTGRESQL_PORT_NUMBER:-$PGPORT}}" PGHOST="${2:-$PGHOST}"
export PGOPTIONS='-c datestyle=ISO -c intervalstyle=postgres -c timezone=UTC -c bytea_output=hex -c lc_monetary=C'
case $PGHOST in /* | localhost | 127.0.0.1) ;; *) unset PGHOST ;; esac
# Pools reject PGOPTIONS. The password of a temporary role is the first line of the input.
[ -z "$login_host" ] || { export PGHOST="$login_host"; unset PGOPTIONS; }
[ -z "${3:-}" ] || read -r PGPASSWORD
unset PGHOSTADDR PGSERVICE PGTARGETSESSIONATTRS
exec psql --no-psqlrc --no-password --quiet --no-align --tuples-only --field-separator-zero --dbname="$1"
