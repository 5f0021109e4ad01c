# On a tag vVERSION: publishes the files of `cargo packages`, for amd64 and arm64, and the plugin for macOS.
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
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The image gets the glibc of this container, and the plugin needs a glibc that is at least as new.
    container: rust:1.100-bookworm
    defaults:
      run:
        shell: bash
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

  macos:
    strategy:
      matrix:
        include:
          - {architecture: arm64, target: aarch64-apple-darwin}
          - {architecture: amd64, target: x86_64-apple-darwin}
    runs-on: macos-15
    timeout-minutes: 60
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
      RUST_TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: |
          rustup toolchain install
          rustup target add "$RUST_TARGET"
          cargo build --release --locked --package kubectl-hanse --target "$RUST_TARGET"
          mkdir packages
          tar -czf "packages/kubectl-hanse-${GITHUB_REF_NAME#v}-darwin-$ARCHITECTURE.tar.gz" --no-mac-metadata \
            LICENSE NOTICE -C "target/$RUST_TARGET/release" kubectl-hanse
      - uses: actions/upload-artifact@v6
        with:
          name: darwin-${{ matrix.architecture }}
          path: packages

  publish:
    needs: [package, macos]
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
      - name: Write the krew manifest and the checksums for all platforms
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
