#!/usr/bin/env bash
# Installs the independent readers of Hanse's formats into the Python environment OUT, unless OUT has them already.
#
# Usage: verifiers.sh OUT. Needs micromamba, conda-forge and PyPI.
set -euo pipefail

# The validator does not start with a newer pyarrow.
PACKAGES=('securesystemslib[crypto]==1.6.0' focus-validator==2.2.1 pyarrow==21.0.0)

[ $# = 1 ] || { echo "usage: $0 OUT" >&2; exit 1; }
if grep -qsxF "${PACKAGES[*]}" "$1/stamp"; then exit 0; fi
command -v micromamba >/dev/null || { echo "micromamba is missing: install it (https://mamba.readthedocs.io)" >&2; exit 1; }
micromamba create --yes --quiet --prefix "$1" --channel conda-forge python=3.12 pip
"$1/bin/python" -m pip install --quiet "${PACKAGES[@]}"
echo "${PACKAGES[*]}" >"$1/stamp"
