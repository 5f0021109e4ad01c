# On a tag vVERSION: publishes the files of `cargo packages`, for amd64 and arm64.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  package:
    strategy:
      matrix:
        # The oldest runners, because the plugin needs a glibc at least as new as theirs.
        runner: [ubuntu-22.04, ubuntu-22.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the tag is the version of the programs and of the chart
        run: |
          grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep -Fx "version: ${GITHUB_REF_NAME#v}" charts/hanse/Chart.yaml
          grep -Ex "appVersion: \"?${GITHUB_REF_NAME#v}\"?" charts/hanse/Chart.yaml
      - run: rustup toolchain install
      - run: cargo packages --repository "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/hanse-operator"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: target/packages

  publish:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v6
        with:
          path: artifacts
      - run: rustup toolchain install
      - name: Write the krew manifest and the checksums for both architectures
        run: |
          mkdir packages
          for runner in artifacts/*; do cp "$runner"/* packages; done
          cargo packages --index-only --output packages --url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          registry=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}
          image=$registry/hanse-operator:$version
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for architecture in amd64 arm64; do
            skopeo copy "oci-archive:packages/hanse-operator-$version-linux-$architecture.tar" "docker://$image-$architecture"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          helm push "packages/hanse-$version.tgz" "oci://$registry/charts"
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes packages/*
