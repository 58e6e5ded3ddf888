server=$(command -v valkey-server || command -v redis-server) || exit 127
cli=$(command -v valkey-cli || command -v redis-cli) || exit 127
mv "$file" restored.rdb || exit
"$server" --bind 127.0.0.1 --port 6379 --dir "$HOME" --dbfilename restored.rdb --save '' --appendonly no "$@" &
until [ "$("$cli" -h 127.0.0.1 -p 6379 PING 2> /dev/null)" = PONG ]; do
  kill -0 $! 2> /dev/null || { wait $!; exit; }
  sleep 0.2
done
