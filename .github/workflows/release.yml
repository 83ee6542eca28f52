# A tag such as v1.2.0 is tested, pushed to ghcr.io/OWNER/weft and published with its files.
# The environment "release" needs the secret MINISIGN_KEY: the secret key of `minisign -G -W`.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]
permissions: {}
jobs:
  test:
    uses: ./.github/workflows/test.yml
    permissions:
      contents: read

  build:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    environment: release
    permissions:
      contents: read
      packages: write
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    defaults:
      run:
        shell: bash
    env:
      # The scripts export it as DOCKER_HOST. Set here, that would also redirect the runner's own docker exec.
      RELEASE_ENGINE: unix:///run/release.sock
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Start the engine that pushes the plugin
        run: |
          apt-get update -q
          apt-get install -q -y --no-install-recommends docker.io
          export DOCKER_HOST=$RELEASE_ENGINE
          setsid dockerd --host "$DOCKER_HOST" --storage-driver vfs --bridge none --iptables=false >"$RUNNER_TEMP/dockerd.log" 2>&1 &
          timeout 60 sh -c 'until docker version; do sleep 1; done' || { cat "$RUNNER_TEMP/dockerd.log"; exit 1; }
      - name: Build, sign and push
        env:
          TOKEN: ${{ github.token }}
          MINISIGN_KEY: ${{ secrets.MINISIGN_KEY }}
        run: |
          [ -n "$MINISIGN_KEY" ] || { echo "the secret MINISIGN_KEY is missing"; exit 1; }
          key=$(mktemp)
          trap 'rm -f "$key"' EXIT
          printf '%s\n' "$MINISIGN_KEY" >"$key"
          export DOCKER_HOST=$RELEASE_ENGINE
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          unset TOKEN MINISIGN_KEY
          make release VERSION="${GITHUB_REF_NAME#v}" REGISTRY="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" SIGN_KEY="$key"
          mv "build/release/${GITHUB_REF_NAME#v}" build/files
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: build/files
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: release
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$PRERELEASE" --notes "CHANGELOG.md lists the changes." ./*
