# Sourced by every script beside it: what each says for --help, and the virtual environment.

case ${1:-} in
  -h | --help) # the words at the head of the script
    sed '1d; /^#/!Q; s/^# \{0,1\}//' "$(dirname "${BASH_SOURCE[0]}")/$(basename "$0")"
    exit
    ;;
esac

# Images of containers often set it. Then each process compiles every module anew, which takes longer than many tests.
unset PYTHONDONTWRITEBYTECODE

CACHE=${K8SHA_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/k8sha}

# Adds the programs of ci/tools to PATH.
use_tools() { export PATH=$PATH:/usr/sbin:$CACHE/helm/bin:$CACHE/actionlint/bin:$CACHE/monitoring/usr/bin; }

say() { printf '\n== %s\n' "$*"; }

# Prints a Python of 3.11 or newer; PYTHON names one to use.
find_python() {
  local candidate
  for candidate in ${PYTHON:-} python3.13 python3.12 python3.11 python3.14 python3 python; do
    if command -v "$candidate" > /dev/null 2>&1 && "$candidate" -c 'import sys, venv; sys.exit(sys.version_info < (3, 11))' 2> /dev/null; then
      command -v "$candidate"
      return
    fi
  done
  echo "Python 3.11 or newer is needed and was not found; name one in PYTHON" >&2
  return 3
}

# install WORDS…: as `pip install`, by uv, which needs a seventh of pip's time; by pip where uv is not to be had or fails.
install() {
  local python=$PWD/.venv/bin/python index
  index=${PIP_INDEX_URL:-$("$python" -m pip config get global.index-url 2> /dev/null || true)} # uv reads none of pip's settings
  if "$python" -m pip install --quiet --disable-pip-version-check uv 2> /dev/null &&
    env ${index:+"UV_DEFAULT_INDEX=$index"} "$python" -m uv pip install --quiet --python "$python" "$@"; then
    return
  fi
  "$python" -m pip install --quiet --disable-pip-version-check "$@"
}

# environment EXTRA: makes .venv where it is absent or of another state of pyproject.toml. The extra `dev` has all others,
# and `test` all but `dev`.
environment() {
  local python stamp state
  state=$(cksum < pyproject.toml) stamp="$1 $state"
  if [ -x .venv/bin/k8sha ]; then
    case $(cat .venv/.k8sha-stamp 2> /dev/null) in "$stamp" | "dev $state") return ;; "test $state") [ "$1" = dev ] || return 0 ;; esac
  fi
  if [ ! -x .venv/bin/python ]; then
    python=$(find_python)
    say "making .venv with $python"
    "$python" -m venv .venv
  fi
  say "installing the project${1:+ with its $1 tools} into .venv"
  install --editable ".${1:+[$1]}"
  printf '%s' "$stamp" > .venv/.k8sha-stamp
}
