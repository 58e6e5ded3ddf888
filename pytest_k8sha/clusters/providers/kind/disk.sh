# Runs in a node container: `bash disk.sh STEP [ARGUMENT…]`. See disks.py for the order of the steps.
#
# No step detaches a loop device. `mount -o loop` sets the kernel's autoclear flag, so a device is detached when its
# file system is unmounted, at the latest with the node's container.
set -euo pipefail
# The standard error of a failed step becomes its message.
export CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true

volumes=/var/local-path-provisioner
home=/var/lib/k8sha-disk
# The node's name tells the owner in the host's list of loop devices.
image=$home/$HOSTNAME.img
# The files of one power loss. Like the paused containers that they list, they end with the node.
state=/run/k8sha-disk
DISK_CHANGED=75

# commit: the journal is committed when a program syncs, and not every five seconds.
# noauto_da_alloc: a rename does not sync the file for a program that forgot to.
# noinit_itable: the kernel writes nothing of its own accord.
# barrier=0: a sync need not reach the host's disk, since the copy reads the host's cache.
# discard: deleted files leave the image, which keeps the copy short.
OPTIONS=commit=86400,noauto_da_alloc,noinit_itable,barrier=0,discard

fail() {
  echo "$1" >&2
  exit "${2:-1}"
}

# is_mounted IMAGE DIRECTORY. The backing file proves whose a device is; its number does not.
is_mounted() {
  local device
  device=$(mountpoint --fs-devno "$2" 2> /dev/null) || return
  [ "$(cat "/sys/dev/block/$device/loop/backing_file" 2> /dev/null)" = "$1" ]
}

# attach IMAGE DIRECTORY
attach() {
  local free major minor
  mkdir -p "$2"
  # Another node may take the free device first.
  for _ in {1..20}; do
    read -r free _ < <(losetup --find) || fail "the host has no free loop device"
    # A container has only the device files that the host had when it started.
    IFS=: read -r major minor < "/sys/block/${free#/dev/}/dev"
    [ -b "$free" ] || mknod "$free" b "$major" "$minor"
    mount -t ext4 -o "loop,$OPTIONS" "$1" "$2" 2> $state/error && return
  done
  fail "$(cat $state/error)"
}

# tasks STATE prints the id and the first process of each container in that state.
tasks() {
  ctr -n k8s.io tasks ls | awk -v state="$1" '$3 == state { print $1, $2 }'
}

# each COMMAND… runs a command of `ctr tasks` for all ids on the standard input at once. A container may have ended by
# now, so the callers check the result instead of the exit code.
each() {
  xargs --no-run-if-empty --max-procs=0 --max-args=1 ctr -n k8s.io tasks "$@" || true
}

# paused FILE… prints those of the listed containers that are paused.
paused() {
  tasks PAUSED | awk '{ print $1 }' | { grep -xFf <(cat "$@" 2> /dev/null) || true; }
}

require_paused_targets() {
  [ "$(paused $state/targets | sort)" = "$(sort $state/targets)" ] || fail "a container has ended or is not paused"
}

# Prints the numbers of the disk's completed and unfinished writes.
disk_writes() {
  local device
  device=/sys/dev/block/$(mountpoint --fs-devno $volumes)
  echo "$(awk '{ print $5 }' "$device/stat") $(awk '{ print $2 }' "$device/inflight")"
}

# mark NAME [FLAG] overwrites a marker in place. That commits no journal, which would save the changes of others.
mark() {
  dd if=$state/token of="$volumes/.$1" conv="notrunc${2:+,$2}" status=none
}

# create BYTES
step_create() {
  local inside outside count
  read -r inside outside count < /proc/self/uid_map
  [ "$inside $outside $count" = "0 0 4294967295" ] || fail "the container engine is rootless, and only root can use loop devices"
  [ -c /dev/loop-control ] || fail "the host has no /dev/loop-control (load the kernel module: modprobe loop)"
  command -v mkfs.ext4 > /dev/null || fail "the node image has no mkfs.ext4 (package e2fsprogs)"
  if mountpoint -q $volumes || [ -n "$(ls -A $volumes 2> /dev/null)" ]; then
    fail "$volumes is already in use, as with extraMounts in kind's configuration"
  fi

  mkdir -p $home
  truncate --size="$1" "$image"
  mkfs.ext4 -q -m 0 -E lazy_journal_init=1 "$image"
  attach "$image" $volumes
  cat /proc/sys/kernel/random/uuid > $state/token
  mark synced fsync
  mark unsynced fsync

  # A node that was stopped needs its disk again before its pods start.
  printf %s "$BASH_EXECUTION_STRING" > $home/disk.sh
  printf '[Service]\nExecStartPre=/bin/bash %s mount\n' $home/disk.sh > /etc/systemd/system/kubelet.service.d/20-k8sha-disk.conf
  systemctl daemon-reload
}

step_mount() {
  is_mounted "$image" $volumes || attach "$image" $volumes
}

# pause before|after CONTAINER… pauses these, and every other container that could write to the disk. The first argument
# says when the marker that is not synced is written.
step_pause() {
  local when=$1 device id pid
  shift
  is_mounted "$image" $volumes || fail "the node's disk is not mounted at $volumes"
  device=$(mountpoint --fs-devno $volumes)

  cat /proc/sys/kernel/random/uuid > $state/token
  if [ "$when" = before ]; then
    mark unsynced
    sleep 0.2 # makes it older than the last writes of the containers
  fi

  printf '%s\n' "$@" > $state/targets
  tasks RUNNING | while read -r id pid; do
    if grep -qsE "^[0-9]+ [0-9]+ $device " "/proc/$pid/mountinfo" && ! grep -qxF "$id" $state/targets; then
      echo "$id"
    fi
  done > $state/others
  # Unlike SIGSTOP, the cgroup freezer also keeps `kubectl exec` from starting a new writer.
  cat $state/targets $state/others | each pause

  mark synced fdatasync
  [ "$when" = before ] || mark unsynced
  disk_writes > $state/writes
  require_paused_targets
}

# Copies what has reached the disk, and mounts the copy, which replays its journal as a boot does.
step_copy() {
  local writes
  cp --sparse=always "$image" "$image.copy"
  writes=$(disk_writes)
  each resume < $state/others
  if [ "$writes" != "$(cat $state/writes)" ] || [ "${writes#* }" != 0 ]; then
    fail "the disk was written to while it was copied" $DISK_CHANGED
  fi

  attach "$image.copy" $home/copy
  [ "$(cat $home/copy/.synced)" = "$(cat $state/token)" ] || fail "the copy of the disk lacks a synced write"
  if [ "$(cat $home/copy/.unsynced)" = "$(cat $state/token)" ]; then
    fail "the copy of the disk has a write that was not synced" $DISK_CHANGED
  fi
}

# revert NAME… replaces the files of these volumes with those of the copy.
step_revert() {
  local name
  is_mounted "$image" $volumes || fail "the node's disk is not mounted at $volumes"
  is_mounted "$image.copy" $home/copy || fail "the copy of the disk is not mounted"
  for name; do
    [ "$(stat -L -c %d "$volumes/$name")" = "$(stat -c %d $volumes)" ] || fail "$volumes/$name is on another disk"
  done
  require_paused_targets

  touch $state/reverted
  for name; do
    find "$volumes/${name:?}" -xdev -mindepth 1 -delete
    # If nothing was ever synced, even the directory is missing.
    [ ! -d "$home/copy/$name" ] || cp -a "$home/copy/$name/." "$volumes/$name"
    # These files must survive the next power loss. Syncing the whole disk would also save the writes of other pods.
    find "$volumes/$name" -xdev \( -type f -o -type d \) -exec sync {} +
  done
  require_paused_targets
}

# Ends a power loss after any step. Containers whose files were replaced are killed, and all others continue.
step_finish() {
  if [ -e $state/targets ]; then
    [ ! -e $state/reverted ] || paused $state/targets | each kill --signal SIGKILL --all
    paused $state/targets $state/others | each resume
    [ -z "$(paused $state/others)" ] || fail "containers are still paused: $(paused $state/others)"
  fi

  if is_mounted "$image.copy" $home/copy; then umount $home/copy; fi
  rm -f "$image.copy" $state/{targets,others,reverted}
}

mkdir -p $state
# A step goes on after the run that started it was killed, and the recovery must wait for it.
exec 9> $state/lock
flock 9
"step_$1" "${@:2}"
