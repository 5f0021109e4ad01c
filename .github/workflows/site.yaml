# Publishes the manual on GitHub Pages. The repository's settings have to name GitHub Actions as the source of its Pages.
name: site

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: site

jobs:
  build:
    runs-on: ubuntu-24.04
    container: python:3.15-bookworm
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: HANSE_FILES_URL=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_SHA .ci/run site
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/site/html

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
