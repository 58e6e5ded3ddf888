attempt() { said=$("$client" "$@" --connect-timeout=5 --execute='DO 0' 2>&1 < /dev/null); }
socket='--host=localhost --protocol=socket' tcp="--host=${login_host:-127.0.0.1} --protocol=tcp ${login_port:+--port=$login_port}"
password=$login_password secret=/etc/mysql/mysql-users-secret/root moco=/mysql-credentials/moco-admin-my.cnf
[ -n "$password" ] || [ ! -r $secret ] || password=$(cat $secret)
[ -n "$password" ] || password=$(first_of MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD \
  MARIADB_MASTER_ROOT_PASSWORD MYSQL_MASTER_ROOT_PASSWORD)
[ -z "$password" ] || export MYSQL_PWD="$password"
set -- "--user=${login_user:-${MARIADB_ROOT_USER:-${MYSQL_ROOT_USER:-root}}}"
[ -n "$login_user$password" ] || [ ! -r $moco ] || set -- --defaults-extra-file=$moco
if [ -n "$login_host" ]; then set -- "$@" $tcp --connect-timeout=3
elif [ -z "$login_port" ] && attempt "$@" $socket; then set -- "$@" $socket
elif error=${said:-} && attempt "$@" $tcp; then set -- "$@" $tcp
else
  case $error in '' | *'ERROR 2002'*) error=$said ;; esac
  if [ -z "$login_user$password" ] && attempt --user=localroot $socket; then set -- --user=localroot $socket
  else printf '%s\n' "$error" >&2; exit 1
  fi
fi
