# The architecture (docs/design/overview.md) is enforced here, not by memory.
version: "2"

run:
  build-tags: [e2e, site, nosystemd, grpcnotrace]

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
        no-upward-imports:
          list-mode: lax
          files:
            - "${config-path}/internal/**"
          deny:
            - {pkg: github.com/weftnet/weft/cmd, desc: internal/ imports nothing above it}
            - {pkg: github.com/weftnet/weft/contrib, desc: internal/ imports nothing above it}
            - {pkg: github.com/weftnet/weft/driver, desc: internal/ imports nothing above it}
            - {pkg: github.com/weftnet/weft/e2e, desc: internal/ imports nothing above it}
            - {pkg: github.com/weftnet/weft/ipam, desc: internal/ imports nothing above it}
            - {pkg: github.com/weftnet/weft/overlay, desc: internal/ imports nothing above it}
        floor-manage:
          list-mode: lax
          files: ["**/cmd/weft/internal/manage/**"]
          deny:
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/doctor, desc: &floors "a folder imports only those below it: doctor, manage, inspect, daemon, report, steps"}
        floor-inspect:
          list-mode: lax
          files: ["**/cmd/weft/internal/inspect/**"]
          deny:
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/doctor, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/manage, desc: *floors}
        floor-daemon:
          list-mode: lax
          files: ["**/cmd/weft/internal/daemon/**"]
          deny:
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/doctor, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/manage, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/inspect, desc: *floors}
        floor-report:
          list-mode: lax
          files: ["**/cmd/weft/internal/report/**"]
          deny:
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/doctor, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/manage, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/inspect, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/daemon, desc: *floors}
        floor-steps:
          list-mode: lax
          files: ["**/cmd/weft/internal/steps/**"]
          deny:
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/doctor, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/manage, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/inspect, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/daemon, desc: *floors}
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/report, desc: *floors}
        kernel-libraries:
          list-mode: lax
          files:
            - "$all"
            - "!**/internal/kernel/**"
            - "!**/internal/dhcp/**"
            - "!**/internal/testutil/netnstest/**"
            - "!**/internal/testutil/servetest/**"
            - "!**/cmd/weft/internal/inspect/hostinfo/**"
            - "!**/cmd/weft/internal/inspect/nettrace/**"
            - "!**/cmd/weft/internal/inspect/nftchain/**"
            - "!**/cmd/weft/internal/inspect/stubresolver/**" # opens the files of containers with O_PATH
            - "!**/cmd/weft/status_line.go" # asks which job has the terminal
            - "!**/cmd/weft/terminal_test.go" # opens a pseudoterminal
            - "!**/cmd/weft/internal/doctor/*_netns_test.go"
            - "!**/e2e/**"
          deny:
            - {pkg: github.com/vishvananda, desc: &kernel only internal/kernel changes the kernel; hostinfo and nettrace read it for commands}
            - {pkg: github.com/google/nftables, desc: *kernel}
            - {pkg: golang.zx2c4.com/wireguard, desc: *kernel}
            - {pkg: github.com/coreos/go-iptables, desc: *kernel}
            - {pkg: golang.org/x/sys/unix, desc: *kernel}
        kernel-packages:
          list-mode: lax
          files: ["**/internal/kernel/*/*.go"]
          allow:
            - github.com/weftnet/weft/internal/kernel/nft/ruleset
            - github.com/weftnet/weft/internal/kernel/rtsock
            - github.com/weftnet/weft/internal/kernel/sysctl
            - github.com/weftnet/weft/internal/kernel/udp
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: these packages use the values of internal/datapath and not each other}
        hostinfo:
          list-mode: lax
          files:
            - "$all"
            - "!**/cmd/weft/*.go"
            - "!**/cmd/weft/internal/doctor/**"
            - "!**/cmd/weft/internal/inspect/hostinfo/**"
            - "!**/cmd/weft/internal/inspect/rulediff/lan_clients.go"
            - "!**/cmd/weft/internal/manage/create/**"
          deny:
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo, desc: only commands inspect the host; the plugin has internal/kernel}
        doctor:
          list-mode: lax
          files: ["**/cmd/weft/internal/doctor/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel$, desc: hostinfo reads the host and changes nothing}
            - {pkg: github.com/weftnet/weft/internal/admin, desc: the command queries the plugins}
            - {pkg: github.com/weftnet/weft/internal/store, desc: the plugin's records are its own}
        no-kernel-in-driver:
          list-mode: lax
          files: ["**/driver/**", "!**/driver/proxy/**", "**/overlay/*.go", "**/overlay/internal/**", "**/internal/datapath/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: networks are values; cmd gives the driver what makes the kernel equal to them}
        proxy-sockets:
          list-mode: lax
          files: ["**/driver/proxy/**", "!$test"]
          allow:
            - github.com/weftnet/weft/internal/kernel/multicast
            - github.com/weftnet/weft/internal/kernel/origdst
            - github.com/weftnet/weft/internal/kernel/ports
          deny:
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: the servers for containers open sockets and change nothing else}
            - {pkg: github.com/weftnet/weft/driver$, desc: the servers for containers know records; the driver calls them}
        driver-without-proxy:
          list-mode: lax
          files: ["**/driver/**", "!**/driver/proxy/**", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/driver/proxy, desc: the daemon gives the driver its servers}
        cluster-table:
          list-mode: lax
          files: ["**/internal/cluster/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/store, desc: the table does no I/O}
            - {pkg: github.com/weftnet/weft/internal/cluster/, desc: the transports import the table and not the other way round}
        cluster-transports:
          list-mode: lax
          files: ["**/internal/cluster/*/*.go", "**/overlay/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/cluster/, desc: the daemon chooses the transport; transports do not import each other}
        memberlist:
          list-mode: lax
          files: ["$all", "!**/internal/cluster/gossip/**"]
          deny:
            - {pkg: github.com/hashicorp/memberlist, desc: only internal/cluster/gossip knows members}
        dhcp-client:
          list-mode: lax
          files: ["**/internal/dhcp/*.go"]
          deny:
            - {pkg: github.com/vishvananda, desc: a packet socket is all that internal/dhcp has of the kernel}
            - {pkg: github.com/weftnet/weft/internal/datapath, desc: internal/dhcp knows a link's name only}
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: internal/dhcp knows a link's name only}
        dhcp-library:
          list-mode: lax
          files: ["$all", "!**/internal/dhcp/**"]
          deny:
            - {pkg: github.com/insomniacslk/dhcp, desc: only internal/dhcp speaks DHCP}
        dns-library:
          list-mode: lax
          files: ["$all", "!**/internal/resolver/**", "!**/internal/kernel/subnets_in_use.go", "!**/driver/proxy/discovery/**", "!**/cmd/weft/internal/inspect/stubresolver/**", "!**/e2e/daemon/**", "!**/e2e/probe/**"]
          deny:
            - {pkg: github.com/miekg/dns, desc: only the resolvers and discovery speak DNS; the kernel package reads resolv.conf}
        store-libraries:
          list-mode: lax
          files: ["$all", "!**/internal/store/**"]
          deny:
            - {pkg: go.etcd.io, desc: only internal/store touches the disk}
        http:
          list-mode: lax
          files:
            - "$all"
            - "!$test"
            - "!**/internal/plugin/**"
            - "!**/internal/admin/**"
            - "!**/internal/engine/**"
            - "!**/internal/testutil/enginetest/**"
            - "!**/internal/testutil/servetest/**"
            - "!**/cmd/weft/internal/daemon/metrics/**"
            - "!**/cmd/weft/internal/daemon/page/**"
            - "!**/cmd/weft/internal/daemon/web/**"
            - "!**/cmd/weft/internal/manage/upgrade/**"
            - "!**/driver/proxy/egress/**"
            - "!**/ipam/internal/prefetch/**"
            - "!**/contrib/**"
            - "!**/e2e/**"
          deny:
            - {pkg: net/http, desc: only these packages speak HTTP}
        address-servers:
          list-mode: lax
          files: ["$all", "!$test", "!**/contrib/**", "!**/e2e/internal/**"]
          deny:
            - {pkg: github.com/weftnet/weft/contrib, desc: the plugin knows address servers by their contract alone}
            - {pkg: github.com/gophercloud, desc: only weft-ipam speaks to a site's systems}
        prometheus:
          list-mode: lax
          files: ["$all", "!**/cmd/weft/internal/daemon/metrics/**"]
          allow: [github.com/prometheus/procfs] # It only parses /proc.
          deny:
            - {pkg: github.com/prometheus, desc: only cmd/weft/internal/daemon/metrics speaks to Prometheus}
        engine-api:
          list-mode: lax
          files:
            - "$all"
            - "!**/cmd/weft/*.go"
            - "!**/cmd/weft/internal/daemon/*.go"
            - "!**/cmd/weft/internal/daemon/restore/**"
            - "!**/cmd/weft/internal/doctor/**"
            - "!**/cmd/weft/internal/inspect/enginedefaults/**"
            - "!**/cmd/weft/internal/inspect/explain/**"
            - "!**/cmd/weft/internal/inspect/macfilter/**"
            - "!**/cmd/weft/internal/inspect/netchange/**"
            - "!**/cmd/weft/internal/inspect/policypaths/**"
            - "!**/cmd/weft/internal/inspect/portreader/**"
            - "!**/cmd/weft/internal/manage/**"
            - "!**/internal/engine/**"
            - "!**/internal/testutil/servetest/**"
          deny:
            - {pkg: github.com/weftnet/weft/internal/engine, desc: only commands and the daemon call the API of Docker}
        nettrace:
          list-mode: lax
          files: ["$all", "!**/cmd/weft/internal/doctor/peer_routes.go", "!**/cmd/weft/internal/inspect/explain/**", "!**/cmd/weft/internal/inspect/macfilter/**", "!**/cmd/weft/internal/inspect/nettrace/**", "!**/cmd/weft/internal/manage/compare/**", "!**/cmd/weft/ps_slaac.go", "!**/cmd/weft/publish.go"]
          deny:
            - {pkg: github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace, desc: commands enter containers; the plugin never does}
        web-page:
          list-mode: lax
          files: ["**/cmd/weft/internal/daemon/page/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/driver$, desc: the page gets values from cmd}
            - {pkg: github.com/weftnet/weft/ipam$, desc: the page gets values from cmd}
            - {pkg: github.com/weftnet/weft/overlay$, desc: the page gets values from cmd}
            - {pkg: github.com/weftnet/weft/internal/kernel, desc: the page gets values from cmd}
            - {pkg: github.com/weftnet/weft/internal/store, desc: the page gets values from cmd}
        driver-without-ipam:
          list-mode: lax
          files: ["**/driver/**", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/ipam, desc: driver and ipam do not know each other}
            - {pkg: github.com/weftnet/weft/internal/admin, desc: wiring belongs in cmd}
        allocator:
          list-mode: strict
          files: ["**/ipam/internal/allocator/*.go", "!$test"]
          allow: [encoding/binary, fmt, maps, math/bits, net/netip, slices, strings, time, go4.org/netipx]
        dhcp-rules:
          list-mode: strict
          files: ["**/ipam/internal/dhcprules/*.go", "!$test"]
          allow: [cmp, net/netip, slices, time, go4.org/netipx]
        blocks:
          list-mode: lax
          files: ["**/ipam/internal/blocks/*.go", "!$test"]
          deny:
            - {pkg: context, desc: "these are pure: maps in, maps out"}
            - {pkg: sync, desc: "these are pure: maps in, maps out"}
            - {pkg: time, desc: "these are pure: maps in, maps out"}
            - {pkg: github.com/weftnet/weft/internal, desc: "these are pure: maps in, maps out"}
        ipam-packages:
          list-mode: lax
          files: ["**/ipam/*/**"]
          deny:
            - {pkg: github.com/weftnet/weft/ipam$, desc: ipam imports its sub-packages and not the other way round}
        dhcp-only-in-leases:
          list-mode: lax
          files: ["**/ipam/internal/etcdclaims/*.go", "**/ipam/internal/divided/*.go", "**/ipam/history/*.go"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/dhcp, desc: only ipam/leases contacts DHCP servers}
        pool-configuration:
          list-mode: lax
          files: ["**/ipam/internal/poolconfig/*.go", "!$test"]
          deny:
            - {pkg: context, desc: "these are pure: requests in, configuration out"}
            - {pkg: sync, desc: the caller locks the configuration}
        ipam-parsers:
          list-mode: lax
          files: ["**/ipam/options/*.go", "**/ipam/space/*.go", "!$test"]
          deny:
            - {pkg: context, desc: "these are pure: text in, values out"}
            - {pkg: github.com/weftnet/weft/internal/store, desc: "these are pure: text in, values out"}
        backends:
          list-mode: lax
          files: ["**/driver/mode/*.go", "**/driver/conflict/*.go", "**/driver/internal/gateway/*.go", "**/driver/internal/request/dhcp_mtu_routes.go", "**/driver/internal/unclaimed/*.go", "!$test"]
          deny:
            - {pkg: github.com/weftnet/weft/internal/store, desc: "these are pure: records in, values out"}
            - {pkg: github.com/weftnet/weft/internal/plugin, desc: "these are pure: records in, values out"}
            - {pkg: context, desc: "these are pure: no I/O, no lock, no clock"}
            - {pkg: sync, desc: "these are pure: no I/O, no lock, no clock"}
            - {pkg: time, desc: "these are pure: no I/O, no lock, no clock"}
        requests:
          list-mode: lax
          files: ["**/driver/internal/request/*.go", "**/driver/status/*.go", "!$test"]
          deny:
            - {pkg: context, desc: "these translate values: no I/O, no lock"}
            - {pkg: sync, desc: "these translate values: no I/O, no lock"}
        overlay:
          list-mode: lax
          files: ["**/overlay/*.go"]
          deny:
            - {pkg: github.com/weftnet/weft/driver$, desc: overlay knows records and modes; the driver calls it}
        ipam-without-driver:
          list-mode: lax
          files: ["**/ipam/**"]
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
        - {pattern: '^runtime\.LockOSThread$', msg: only internal/testutil/netnstest and cmd/weft/internal/inspect/nettrace change a thread's namespace}
        - {pattern: '^net\.(ParseIP|ParseCIDR|InterfaceByName|Interfaces)$', msg: use net/netip and the handles of internal/kernel}
        - {pattern: '^netlink\.(Link|Addr|Route|Neigh|Rule|Bridge).*(Add|Del|List|ByName|ByIndex|Set.*)$', pkg: '^github.com/vishvananda/netlink$', msg: use a handle; dumps go through the one retrying wrapper}
  exclusions:
    rules:
      - path: (_test\.go|^cmd/weft/[^/]+$|^cmd/weft/internal/daemon/[^/]+$|^contrib/weft-ipam/main\.go|^e2e/)
        linters: [forbidigo]
        text: (os\.|context\.|time\.Sleep|fmt\.Print|net\.|netlink\.)
      - path: ^internal/(testutil|store/etcdtest|dhcp/dhcptest)/
        linters: [forbidigo]
      - path: ^(cmd/weft/internal/inspect/nettrace|e2e/probe)/
        linters: [forbidigo]
        text: LockOSThread
      - path: (_test\.go|^e2e/)
        linters: [dupl, contextcheck]
      - path: (_test\.go|^e2e/)
        linters: [modernize]
        text: (stringsbuilder|fmtappendf) # allocations do not matter in tests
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
