PATH=$PATH:/usr/sbin:/usr/libexec
server=$(command -v mariadbd || command -v mysqld) || exit 127
options="--no-defaults --datadir=$HOME/data --innodb-flush-log-at-trx-commit=0 --innodb-doublewrite=0 $options"
[ "$(id -u)" != 0 ] || options="$options --user=root"
if "$server" --version | grep -qi mariadb; then
  "$(command -v mariadb-install-db || echo mysql_install_db)" $options --auth-root-authentication-method=normal
else
  "$server" $options --initialize-insecure
fi || exit
"$server" $options --socket="$HOME/mysql.sock" --pid-file="$HOME/mysql.pid" --skip-networking --loose-mysqlx=OFF \
  --skip-log-bin --event-scheduler=OFF --performance-schema=OFF --secure-file-priv="$HOME" --max-allowed-packet=1G \
  > server.log 2>&1 &
until "$client" @SCRATCH@ --execute='DO 0' 2> /dev/null; do
  kill -0 $! || { cat server.log; exit 1; }
  sleep 0.2
done
