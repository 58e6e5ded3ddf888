set -e
if ! id -un > /dev/null 2>&1; then
  echo "postgres:x:$(id -u):$(id -g)::$HOME:/bin/sh" > passwd
  echo "postgres:x:$(id -g):" > group
  LD_PRELOAD=$(find /usr/lib* /opt -name libnss_wrapper.so 2> /dev/null | head -n 1)
  export LD_PRELOAD NSS_WRAPPER_PASSWD=$HOME/passwd NSS_WRAPPER_GROUP=$HOME/group
fi
for folder in /extensions/*/system; do
  [ ! -d "$folder" ] || export LD_LIBRARY_PATH="${LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}$folder"
done
initdb --pgdata=data --username=postgres --auth=trust --encoding=UTF8 --locale=C --no-sync > /dev/null
printf '%s\n' "$settings" "listen_addresses = ''" "unix_socket_directories = '$HOME'" 'fsync = off' \
  'max_worker_processes = 0' 'max_logical_replication_workers = 0' 'max_wal_size = 256MB' \
  'dynamic_shared_memory_type = mmap' 'timescaledb.telemetry_level = off' >> data/postgresql.conf
PGSERVICE=none pg_ctl --pgdata=data --log=server.log --wait --timeout=300 start || { tail -n 5 server.log; exit 1; }
