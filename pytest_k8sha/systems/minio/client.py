"""Runs MinIO's client ``mc`` in the container of a server, so that the credentials never leave it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.execute import Executed, execute
from pytest_k8sha.extension import Inconclusive

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster

SCRIPT = r"""
command -v mc > /dev/null || exit 127
url=$1 limit=$2 content=$3; shift 3
secret() { for file in "$1" "/run/secrets/$1"; do [ -f "$file" ] && cat "$file" && return; done; printf %s "$2"; }
user=$(secret "$MINIO_ROOT_USER_FILE" "${MINIO_ROOT_USER:-${MINIO_ACCESS_KEY:-minioadmin}}")
password=$(secret "$MINIO_ROOT_PASSWORD_FILE" "${MINIO_ROOT_PASSWORD:-${MINIO_SECRET_KEY:-minioadmin}}")
[ -f "$MINIO_CONFIG_ENV_FILE" ] && while read -r line || [ -n "$line" ]; do
  value=${line#*=}
  case $value in \"*\" | \'*\') value=${value#?}; value=${value%?} ;; esac
  case ${line#export } in MINIO_ROOT_USER=*) user=$value ;; MINIO_ROOT_PASSWORD=*) password=$value ;; esac
done < "$MINIO_CONFIG_ENV_FILE"
escape() {
  text=$1
  while [ -n "$text" ]; do
    rest=${text#?}
    case $text in \"* | \\*) printf '\\' ;; esac
    printf %s "${text%"$rest"}"
    text=$rest
  done
}
folder=$(mktemp -d /dev/shm/k8sha.XXXXXX 2> /dev/null || mktemp -d) && cd "$folder" || exit
trap 'rm -rf "$folder"' EXIT
printf '{"version":"10","aliases":{"k8sha":{"url":"%s","accessKey":"%s","secretKey":"%s","api":"S3v4","path":"on"}}}' \
  "$url" "$(escape "$user")" "$(escape "$password")" > config.json
printf '%s\n' "$content" > content
MC_UPDATE=off NO_PROXY='*' mc --config-dir "$folder" --quiet --no-color --insecure "$@" &
client=$!
(trap 'kill $!; wait; exit' TERM; sleep "$limit" & wait; kill -9 "$client") > /dev/null 2>&1 &
wait "$client" 2> /dev/null
code=$?
kill $! 2> /dev/null
wait
exit "$code"
"""
"""Finds the root credentials where the server does, and runs ``mc`` with a temporary configuration in memory. It does
not verify certificates, which rarely name a pod's local address; a signed request does not contain the password.
BusyBox's ``timeout`` would leave a zombie process in the server's container for each request."""

ALIAS = "k8sha"
_NO_CLIENT, _TIMED_OUT = 127, 137
_EXEC_MARGIN = 10.0


@dataclass(frozen=True)
class Client:
    """``mc`` in one container, connected to ``url``."""

    cluster: Cluster
    namespace: str
    pod: str
    container: str
    url: str

    def run(self, *arguments: str, content: str = "", timeout: float = 20.0) -> Executed:
        """Runs ``mc`` in a folder whose file ``content`` has that line. Raises `Inconclusive` and `RequestError`."""
        command = ["sh", "-c", SCRIPT, "sh", self.url, f"{max(1, round(timeout))}", content, *arguments]
        limit = timeout + _EXEC_MARGIN
        done = execute(self.cluster.client, self.pod, self.namespace, command, container=self.container, timeout=limit)
        if done.code == _NO_CLIENT:
            problem = f"container {self.container} of pod {self.namespace}/{self.pod} has no `mc`"
            raise Inconclusive(problem, remedy="use a MinIO image that includes the client")
        if done.code == _TIMED_OUT:
            return Executed(done.code, done.stdout, f"no response within {timeout:g} s")
        return Executed(done.code, done.stdout, done.stderr.strip().removeprefix("mc: <ERROR> ")[-300:])

    def require(self, *arguments: str) -> None:
        """Like `run`, but raises `Inconclusive` if ``mc`` fails."""
        done = self.run(*arguments)
        if done.code:
            raise Inconclusive(f"`mc {arguments[0]}` failed in pod {self.namespace}/{self.pod}: {done.stderr}")
