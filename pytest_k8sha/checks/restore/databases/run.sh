cd @HOME@ || exit
export HOME=@HOME@ TMPDIR=@HOME@ DUMP=@HOME@/dump DATABASE="$2"
script=$1 log=$3.out
shift 3
(while sleep 20 > /dev/null 2>&1; do echo >&2; done) > /dev/null &
sh -c "$script" sh "$@" > "$log" 2>&1 < /dev/null
code=$?
kill $!
head -c @MAX_OUTPUT@ "$log"
! grep -qs '^oom_kill [1-9]' /sys/fs/cgroup/memory.events /sys/fs/cgroup/memory/memory.oom_control || exit @KILLED@
exit $code
