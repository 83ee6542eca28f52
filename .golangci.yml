# The architecture (docs/design/overview.md) is enforced here, not by memory.
version: "2"

run:
  build-tags: [e2e, site]

linters:
  default: none
  enable:
    - contextcheck
    - depguard
    - dupl
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - govet
    - ineffassign
    - misspell
    - modernize
    - nilerr
    - nolintlint
    - staticcheck
    - thelper
    - unparam
    - unused
    - usetesting
  settings:
    exhaustive:
      default-signifies-exhaustive: true
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: ["all", "-ST1003"] # initialisms: wire structs come from the protocol
    depguard:
      rules:
        kernel:
          list-mode: lax
          files: ["$all", "!**/internal/kernel/**", "!**/internal/netnstest/**", "!**/internal/servetest/**", "!**/internal/dhcp/**", "!**/internal/doctor/*_netns_test.go", "!**/e2e/**"]
          deny:
            - {pkg: github.com/vishvananda, desc: only internal/kernel touches the kernel}
            - {pkg: github.com/google/nftables, desc: only internal/kernel touches the kernel}
            - {pkg: golang.zx2c4.com/wireguard, desc: only internal/kernel touches the kernel}
            - {pkg: github.com/coreos/go-iptables, desc: only internal/kernel touches the kernel}
            - {pkg: golang.org/x/sys/unix, desc: only internal/kernel touches the kernel}
        interfaces:
          list-mode: lax
          files: ["**/internal/kernel/*/*.go", "!**/internal/kernel/survey/*.go"]
          allow: [github.com/weftnet/weft/internal/kernel/nft/ruleset, github.com/weftnet/weft/internal/kernel/rtsock, github.com/weftnet/weft/internal/kernel/sysctl, github.com/weftnet/weft/internal/kernel/udp]
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: each interface of the kernel knows the values of internal/datapath and no other}
        survey:
          list-mode: lax
          files: ["$all", "!**/docs/**", "!**/cmd/weft/**", "!**/internal/doctor/**", "!**/internal/kernel/survey/**"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel/survey, desc: commands look at the host; the plugin has internal/kernel}
        examiner:
          list-mode: lax
          files: ["**/internal/doctor/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel$, desc: internal/kernel/survey reads the host and changes nothing}
            - {pkg: github.com/weftnet/weft/internal/admin, desc: cmd asks the plugins}
            - {pkg: github.com/weftnet/weft/internal/store, desc: the plugin's records are its own}
        values:
          list-mode: lax
          files: ["**/driver/**", "**/overlay/*.go", "**/internal/datapath/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: networks are values; cmd gives the driver what makes the kernel equal to them}
        hosts:
          list-mode: lax
          files: ["**/internal/cluster/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/driver, desc: overlay ties the driver to internal/cluster}
            - {pkg: github.com/weftnet/weft/internal/store, desc: the table does no I/O}
            - {pkg: github.com/weftnet/weft/internal/cluster/, desc: who carries parts knows the table and not the other way round}
        carriers:
          list-mode: lax
          files: ["**/internal/cluster/*/*.go", "**/overlay/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/cluster/, desc: cmd chooses who carries parts; one does not know another}
        members:
          list-mode: lax
          files: ["$all", "!**/internal/cluster/gossip/**"]
          deny:
            - {pkg: github.com/hashicorp/memberlist, desc: only internal/cluster/gossip knows members}
        carried:
          list-mode: lax
          files: ["**/internal/cluster/*/*.go"]
          deny:
            - {pkg: github.com/weftnet/weft/driver, desc: overlay ties the driver to internal/cluster}
            - {pkg: github.com/weftnet/weft/overlay, desc: overlay uses what carries parts by its own interface}
        leases:
          list-mode: lax
          files: ["**/internal/dhcp/*.go"]
          deny:
            - {pkg: github.com/vishvananda, desc: a packet socket is all that internal/dhcp has of the kernel}
            - {pkg: github.com/weftnet/weft/ipam, desc: ipam uses internal/dhcp}
            - {pkg: github.com/weftnet/weft/internal/datapath, desc: internal/dhcp knows a link's name only}
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: internal/dhcp knows a link's name only}
        messages:
          list-mode: lax
          files: ["$all", "!**/internal/dhcp/**"]
          deny:
            - {pkg: github.com/insomniacslk/dhcp, desc: only internal/dhcp speaks DHCP}
        questions:
          list-mode: lax
          files: ["$all", "!**/internal/resolver/**", "!**/internal/discovery/**", "!**/e2e/daemon/**", "!**/e2e/probe/**"]
          deny:
            - {pkg: github.com/miekg/dns, desc: only internal/resolver and internal/discovery speak DNS}
        disk:
          list-mode: lax
          files: ["$all", "!**/internal/store/**"]
          deny:
            - {pkg: go.etcd.io, desc: only internal/store touches the disk}
        wire:
          list-mode: lax
          files: ["$all", "!$test", "!**/internal/plugin/**", "!**/internal/admin/**", "!**/internal/egress/**", "!**/internal/engine/**", "!**/internal/metrics/**", "!**/internal/page/**", "!**/internal/servetest/**", "!**/internal/upgrade/**", "!**/internal/web/**", "!**/ipam/stock/**", "!**/contrib/**", "!**/e2e/**"]
          deny:
            - {pkg: net/http, desc: only these packages speak HTTP}
        outside:
          list-mode: lax
          files: ["$all", "!$test", "!**/contrib/**"]
          deny:
            - {pkg: github.com/weftnet/weft/contrib, desc: the plugin knows address servers by their contract alone}
            - {pkg: github.com/gophercloud, desc: only weft-ipam speaks to a site's systems}
        numbers:
          list-mode: lax
          files: ["$all", "!**/internal/metrics/**"]
          deny:
            - {pkg: github.com/prometheus, desc: only internal/metrics speaks to Prometheus}
        engine:
          list-mode: lax
          files: ["$all", "!**/docs/**", "!**/cmd/weft/**", "!**/internal/doctor/**", "!**/internal/explain/**", "!**/internal/engine/**", "!**/internal/restore/**", "!**/internal/servetest/**", "!**/internal/upgrade/**"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/engine, desc: only cmd and its commands ask the engine}
        inside:
          list-mode: lax
          files: ["$all", "!**/internal/explain/**", "!**/internal/kernel/look/**", "!**/cmd/weft/publish.go"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel/look, desc: commands enter containers; the plugin never does}
        onlookers:
          list-mode: lax
          files: ["**/internal/page/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/driver$, desc: the page gets values from cmd}
            - {pkg: github.com/weftnet/weft/ipam$, desc: the page gets values from cmd}
            - {pkg: github.com/weftnet/weft/overlay$, desc: the page gets values from cmd}
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: the page gets values from cmd}
            - {pkg: github.com/weftnet/weft/internal/store, desc: the page gets values from cmd}
        halves:
          list-mode: lax
          files: ["**/driver/**", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/ipam, desc: driver and ipam do not know each other}
            - {pkg: github.com/weftnet/weft/internal/admin, desc: wiring belongs in cmd}
        book:
          list-mode: strict
          files: ["**/ipam/book/*.go", "!$test"]
          allow: [encoding/binary, fmt, maps, math/bits, net/netip, slices, strings, time, go4.org/netipx]
        blocks:
          list-mode: lax
          files: ["**/ipam/blocks/*.go", "!$test"]
          deny:
            - {pkg: context, desc: "these are pure: maps in, maps out"}
            - {pkg: sync, desc: "these are pure: maps in, maps out"}
            - {pkg: time, desc: "these are pure: maps in, maps out"}
            - {pkg: github.com/weftnet/weft/internal, desc: "these are pure: maps in, maps out"}
        rooms:
          list-mode: lax
          files: ["**/ipam/*/*.go"]
          deny:
            - {pkg: github.com/weftnet/weft/ipam$, desc: ipam uses its rooms}
        servers:
          list-mode: lax
          files: ["**/ipam/claims/*.go", "**/ipam/divided/*.go", "**/ipam/history/*.go"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/dhcp, desc: ipam/leases asks DHCP servers}
        terms:
          list-mode: lax
          files: ["**/ipam/networks/*.go", "!$test"]
          deny:
            - {pkg: context, desc: "these are pure: requests in, terms out"}
            - {pkg: sync, desc: the owner of the terms guards them}
        words:
          list-mode: lax
          files: ["**/ipam/options/*.go", "**/ipam/space/*.go", "!$test"]
          deny:
            - {pkg: context, desc: "these are pure: text in, values out"}
            - {pkg: github.com/weftnet/weft/internal/store, desc: "these are pure: text in, values out"}
        backends:
          list-mode: lax
          files: ["**/driver/mode/*.go", "**/driver/conflict/*.go", "**/driver/gateway/*.go", "**/driver/lease/*.go", "**/driver/unclaimed/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/store, desc: "these are pure: records in, values out"}
            - {pkg: github.com/weftnet/weft/internal/plugin, desc: "these are pure: records in, values out"}
            - {pkg: context, desc: "these are pure: no I/O, no lock, no clock"}
            - {pkg: sync, desc: "these are pure: no I/O, no lock, no clock"}
            - {pkg: time, desc: "these are pure: no I/O, no lock, no clock"}
        requests:
          list-mode: lax
          files: ["**/driver/request/*.go", "**/driver/status/*.go", "!$test"]
          deny:
            - {pkg: context, desc: "these translate values: no I/O, no lock"}
            - {pkg: sync, desc: "these translate values: no I/O, no lock"}
        spanning:
          list-mode: lax
          files: ["**/overlay/*.go"]
          deny:
            - {pkg: github.com/weftnet/weft/driver$, desc: overlay knows records and modes; the driver calls it}
        otherhalf:
          list-mode: lax
          files: ["**/ipam/*.go", "**/ipam/*/*.go"]
          deny:
            - {pkg: github.com/weftnet/weft/driver, desc: driver and ipam do not know each other}
            - {pkg: github.com/weftnet/weft/internal/datapath, desc: ipam is told what the host uses}
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: ipam is told what the host uses}
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^os\.(Getenv|Exit|LookupEnv)$', msg: environment and exit belong in cmd}
        - {pattern: '^context\.(Background|TODO)$', msg: take a context}
        - {pattern: '^time\.Sleep$', msg: wait for something}
        - {pattern: '^log\..*$', pkg: '^log$', msg: a logrus.FieldLogger is injected}
        - {pattern: '^logrus\.(With.*|(Trace|Debug|Info|Warn|Warning|Error|Fatal|Panic|Print)(f|ln|Fn)?)$', msg: a logrus.FieldLogger is injected}
        - {pattern: '^fmt\.Print.*$', msg: output belongs in cmd}
        - {pattern: '^runtime\.LockOSThread$', msg: only internal/netnstest and internal/kernel/look change a thread's namespace}
        - {pattern: '^net\.(ParseIP|ParseCIDR|InterfaceByName|Interfaces)$', msg: use net/netip and the handles of internal/kernel}
        - {pattern: '^netlink\.(Link|Addr|Route|Neigh|Rule|Bridge).*(Add|Del|List|ByName|ByIndex|Set.*)$', pkg: '^github.com/vishvananda/netlink$', msg: use a handle; dumps go through the one retrying wrapper}
  exclusions:
    rules:
      - path: (_test\.go|^cmd/|^contrib/weft-ipam/main\.go|^e2e/)
        linters: [forbidigo]
        text: (os\.|context\.|time\.Sleep|fmt\.Print|net\.|netlink\.)
      - path: ^internal/(netnstest|releasetest|servetest|tiertest|waittest|store/etcdtest|dhcp/dhcptest)/
        linters: [forbidigo]
      - path: ^(internal/kernel/look|e2e/probe)/
        linters: [forbidigo]
        text: LockOSThread
      - path: (_test\.go|^e2e/)
        linters: [dupl, contextcheck]
      - path: _test\.go
        linters: [thelper]
        source: ^\s*(simulate\(t|run\(".*"), func\( # the body of a test, as for t.Run

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/weftnet/weft]
