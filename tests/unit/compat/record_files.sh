#!/usr/bin/env bash
# Records the files that a release stores, for test_stored_releases.py and tests/integration/safety/test_repeatable.py.
# usage: tests/unit/compat/record_files.sh CHECKOUT COMMIT     CHECKOUT is a folder with the files of that release
# It starts a local cluster, and needs the virtual environment, kubectl and openssl on PATH.
set -euo pipefail
checkout=$(cd "$1" && pwd)
commit=$2
stored=$(cd "$(dirname "$0")/stored" && pwd)

k8sha() { PYTHONPATH=$checkout python -c 'import sys, pytest_k8sha.cli as cli; sys.exit(cli.main())' "$@"; }

work=$(mktemp -d)
export K8SHA_STATE=$work/state KUBECONFIG=$work/state/fleets/lab/kubeconfig
trap 'k8sha down --all; rm -rf "$work"' EXIT
cd "$work"

k8sha up --cluster lab=local
kubectl apply -f "$stored/overlap/objects.yaml"
cp "$stored/overlap/tenants.yaml" .

# Exit code 1 says that there are new findings.
k8sha nightly TEN-ACC-001 TEN-ACC-008 TEN-ACC-010 TEN-ACC-011 TEN-VIS-001 TEN-NET-015 \
  --cluster prod=context:lab,tenants=existing:tenants.yaml --records store --out night || [ $? = 1 ]
mkdir run answers
cp "$(find night -name '*.jsonl')" run/record.jsonl

k8sha verify run/record.jsonl --json > answers/verify.json
k8sha report run/record.jsonl --out report --json > answers/report.json
k8sha history store --json > answers/history.json
k8sha snapshot snapshot.jsonl --cluster prod=context:lab
k8sha backup manifests lab --out backup --json > answers/backup.json

openssl genpkey -algorithm ed25519 -out private.pem
openssl pkey -in private.pem -pubout -out public.pem
k8sha evidence pack run --key private.pem --no-pdf --out evidence.tar.gz

read -ra findings <<< "$(k8sha accept --record run --json |
  python -c 'import json, sys; print(*(finding["id"] for finding in json.load(sys.stdin)))')"
k8sha accept "${findings[@]}" --record run --until 2099-01-01 --reason known --owner ops
gzip -n < exceptions.yaml > "$stored/overlap/exceptions-$commit.yaml.gz"
gzip -n < store/baseline.json > "$stored/overlap/baseline-$commit.json.gz"

mkdir -p "$stored/releases"
tar -czf "$stored/releases/$commit.tar.gz" answers backup evidence.tar.gz public.pem run/record.jsonl snapshot.jsonl store
