#!/usr/bin/env bash
# Makes OUT/trainer.tar, an image of examples/training for `ctr --namespace k8s.io images import`, unless OUT has it already.
# The image has the model, because the pods of the testbed reach no network.
#
# Usage: trainer.sh OUT. Needs micromamba, conda-forge and Hugging Face.
set -euo pipefail
umask 022

IMAGE=registry.example/trainer:1
MODEL=sentence-transformers/all-MiniLM-L6-v2

[ $# = 1 ] || { echo "usage: $0 OUT" >&2; exit 1; }
command -v micromamba >/dev/null || { echo "micromamba is missing: install it (https://mamba.readthedocs.io)" >&2; exit 1; }
script=$(realpath "$(dirname "$0")/../../examples/training/train.py")
# The stamp is written last, and is void once either script changes.
stamp=$(cat "$0" "$script" | sha256sum)
mkdir -p "$1"
cd "$1"
if grep -qsxF "$stamp" stamp; then exit 0; fi
rm -f stamp
trap 'rm -rf root layer.tar config.json manifest.json' EXIT

micromamba create --yes --quiet --prefix "$PWD/root/python" --channel conda-forge 'pytorch=2.13.0=cpu_generic*' transformers=5.17.0
HF_HOME=$PWD/root/models root/python/bin/python -c \
  "import transformers as t; t.AutoTokenizer.from_pretrained('$MODEL'); t.AutoModel.from_pretrained('$MODEL')"
cp "$script" root
mkdir -p root/{etc,tmp}
chmod 1777 root/tmp
echo 'trainer:x:1000:1000::/tmp:/bin/false' >root/etc/passwd
# The packages of conda-forge need only the C library of the system.
mapfile -t libraries < <(ldd root/python/bin/python | grep -oP '\s\K/lib\S+')
system=$(dirname "$(printf '%s\n' "${libraries[@]}" | grep /libc.so)")
libraries+=("$system"/{librt.so.1,libresolv.so.2})
tar --create --dereference --hard-dereference --directory=/ "${libraries[@]#/}" | tar --extract --directory=root

tar --create --owner=0 --group=0 --numeric-owner --exclude=./python/include --file=layer.tar --directory=root .
digest=$(sha256sum <layer.tar)
cat >config.json <<END
{"architecture": "$(go env GOARCH)", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:${digest%% *}"]},
 "config": {"Entrypoint": ["/python/bin/python", "/train.py"], "Env": ["HF_HOME=/models", "HF_HUB_OFFLINE=1", "OMP_NUM_THREADS=1"]}}
END
echo "[{\"Config\": \"config.json\", \"Layers\": [\"layer.tar\"], \"RepoTags\": [\"$IMAGE\"]}]" >manifest.json
tar --create --file=trainer.tar config.json layer.tar manifest.json
echo "$stamp" >stamp
