# shellcheck shell=bash
# Functions for the scripts that make images without Docker. The caller sets `work` (a temporary directory), `out` and `architecture`.

fail() {
  echo "$1" >&2
  exit 1
}

# Prints the shared libraries that the given programs load. The system's directory comes first, because the loader of an image
# would not find a newer library of this machine in /opt.
libraries_of() { LD_LIBRARY_PATH=/lib/$(uname -m)-linux-gnu ldd "$@" | grep -oP '\s\K/\S+' | sort -u; }

# write_image NAME IMAGE CONFIG: packs the directory NAME as the only layer of OUT/NAME.tar, in the format of `docker save`.
write_image() {
  local parts=${work:?}/$1.image digest
  local pack=(tar --create --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner)
  mkdir "$parts"
  "${pack[@]}" --file="$parts/layer.tar" --directory="$work/$1" .
  digest=$(sha256sum <"$parts/layer.tar")
  cat >"$parts/config.json" <<END
{"architecture": "${architecture:?}", "os": "linux", "config": $3, "rootfs": {"type": "layers", "diff_ids": ["sha256:${digest%% *}"]}}
END
  echo "[{\"Config\": \"config.json\", \"Layers\": [\"layer.tar\"], \"RepoTags\": [\"$2\"]}]" >"$parts/manifest.json"
  "${pack[@]}" --file="${out:?}/$1.tar" --directory="$parts" config.json layer.tar manifest.json
}
