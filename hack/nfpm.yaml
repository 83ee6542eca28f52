# The packages of a release: the command, the bundle, and a service that is not enabled.
# hack/release.sh sets the variables.
name: weft
arch: ${ARCH}
version: ${VERSION}
maintainer: the authors of weft <https://github.com/weftnet/weft>
description: |
  networks and addresses for containers
  weft is a Docker plugin that gives containers addresses on the LAN, connects
  containers on several hosts, and replaces Docker's bridge networks. This
  package has the command weft, the plugin for "weft install", and a service for
  hosts that run weft without Docker's plugin management.
homepage: https://github.com/weftnet/weft
license: Apache-2.0
section: net
priority: optional
recommends: [iptables, nftables]
umask: 0o022
scripts:
  postinstall: contrib/systemd/postinstall.sh
  preremove: contrib/systemd/preremove.sh
  postremove: contrib/systemd/postremove.sh
rpm:
  buildhost: localhost
contents:
  - {src: "${FILES}/weft", dst: /usr/bin/weft, expand: true}
  - {dst: /usr/lib/weft, type: dir}
  - {src: "${FILES}/weft-plugin", dst: /usr/lib/weft/plugin, type: tree, expand: true}
  - {src: "${FILES}/man/*.gz", dst: /usr/share/man/man8/, expand: true}
  - {src: "${FILES}/weft-plugin/share/bash-completion/completions/weft", dst: /usr/share/bash-completion/completions/weft, expand: true}
  - {src: "${FILES}/weft-plugin/share/zsh/site-functions/_weft", dst: /usr/share/zsh/vendor-completions/_weft, expand: true, packager: deb}
  - {src: "${FILES}/weft-plugin/share/zsh/site-functions/_weft", dst: /usr/share/zsh/site-functions/_weft, expand: true, packager: rpm}
  - {src: "${FILES}/weft-plugin/share/fish/vendor_completions.d/weft.fish", dst: /usr/share/fish/vendor_completions.d/weft.fish, expand: true}
  - {src: contrib/systemd/weft.service, dst: /usr/lib/systemd/system/weft.service}
  - {src: contrib/systemd/weft.default, dst: /etc/default/weft, type: config|noreplace, file_info: {mode: 0o600}}
  - {src: "${FILES}/weft-plugin/rootfs/NOTICES.txt", dst: /usr/share/doc/weft/copyright, expand: true}
  - {src: "${FILES}/weft-plugin/docs", dst: /usr/share/doc/weft/docs, type: tree, expand: true}
  - {src: "${FILES}/weft-plugin/examples", dst: /usr/share/doc/weft/examples, type: tree, expand: true}
  - {src: "${FILES}/weft-plugin/contrib", dst: /usr/share/doc/weft/contrib, type: tree, expand: true}
  - {src: "${FILES}/weft-plugin/README.md", dst: /usr/share/doc/weft/README.md, expand: true}
  - {src: "${FILES}/weft-plugin/CHANGELOG.md", dst: /usr/share/doc/weft/CHANGELOG.md, expand: true}
  - {src: "${FILES}/weft-plugin/CONTRIBUTING.md", dst: /usr/share/doc/weft/CONTRIBUTING.md, expand: true}
  - {src: "${FILES}/weft-plugin/RELEASING.md", dst: /usr/share/doc/weft/RELEASING.md, expand: true}
