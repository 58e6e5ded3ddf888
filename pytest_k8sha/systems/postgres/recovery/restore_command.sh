# The restore_command of the temporary server, which has no credentials. It runs in the data directory.
# usage: restore_command.sh NAME DESTINATION
# k8sha removes the request when the file is in ../wal, or is known not to be in the archive.
# PostgreSQL takes exit code 1 for the end of the archive, and aborts on one above 125.
read -r postmaster < postmaster.pid || exit 255
echo "$1" > wal_request.new && mv wal_request.new wal_request || exit 255

while [ -e wal_request ]; do
  kill -0 "$postmaster" || exit 255
  sleep 0.02
done

[ -e "../wal/$1" ] || exit 1
cp "../wal/$1" "$2" || exit 255
