package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/cluster/gossip"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/overlay"
)

// Settings are the settings of `weft serve`, as [NewSettings] reads them.
type Settings struct {
	logLevel, logFormat, pools, scope, instance                string
	peers, secret, underlay, grace, gossipPort, history, guard string
	encrypt, join, hostFirewall, hostBinding, dnsDefaultRoute  string
	store                                                      store.EtcdConfig // store is unused unless its Endpoints are set.
	state, socket, metrics                                     string
	// root is the file system root below which the default paths are: see Process.Root.
	root string
	// legacyRebooted means that the host has rebooted since a legacy state had kernel objects: see
	// adoptLegacyState.
	legacyRebooted bool
	// beforeEngine means that no running dockerd was seen when this managed plugin started.
	beforeEngine bool
	// managed means that Docker has started this process as a plugin.
	managed bool
	// ignoredLines are warnings about lines that systemd skipped in the service's EnvironmentFile: see
	// ignoredSettingLines.
	ignoredLines []string
}

// Validate returns the error with which the daemon would refuse all calls under these settings, or nil.
func (s Settings) Validate() error {
	s.normalize()
	s.complete()
	return s.check()
}

// Problems returns a line for each wrong setting: those that stop the plugin, and those that it tolerates.
func (s Settings) Problems() (fatal, tolerated []string) {
	s.normalize()
	s.complete()
	s.eachWarning(func(problem, _ string) { tolerated = append(tolerated, problem) })
	return s.fatalProblems(), tolerated
}

// complete sets the defaults that depend on other settings. A managed plugin gets its paths explicitly, because each
// has its own file system. The socket is always set, so that calls get a response even if the settings are wrong.
func (s *Settings) complete() {
	s.scope = cmp.Or(s.scope, scopeLocal)
	s.instance = cmp.Or(s.instance, s.scope)
	at := s.instance
	if datapath.CheckInstance(at) != nil {
		at = datapath.DefaultInstance
	}
	s.state = cmp.Or(s.state, s.defaultState(at))
	s.socket = cmp.Or(s.socket, s.defaultSocket(at))
}

// defaultState returns the default state directory of an instance.
func (s Settings) defaultState(instance string) string {
	return filepath.Join(s.root, instancePath(DefaultState, instance))
}

// defaultSocket returns the default socket of an instance.
func (s Settings) defaultSocket(instance string) string {
	return filepath.Join(s.root, instancePath(strings.TrimSuffix(DefaultSocket, ".sock"), instance)+".sock")
}

// instancePath returns path for the default instance, and path-INSTANCE for any other.
func instancePath(path, instance string) string {
	if instance == datapath.DefaultInstance {
		return path
	}
	return path + "-" + instance
}

// check returns an error if a setting is wrong and no default can safely replace it. The error lists every problem,
// including the warnings: settings can be changed only while the plugin is disabled, and each attempt makes its
// networks unavailable to Docker for a while.
func (s Settings) check() error {
	bad := s.fatalProblems()
	if len(bad) == 0 {
		return nil
	}
	return fmt.Errorf("settings: %s (%s)", strings.Join(append(bad, s.warnings()...), "; "), s.settingsRemedy())
}

// fatalProblems returns a line for each wrong setting that stops the plugin.
func (s Settings) fatalProblems() []string {
	var bad []string
	note := func(name, value string, err error) {
		if err != nil {
			bad = append(bad, describeSetting(name, value, err))
		}
	}
	if s.scope != scopeLocal && s.scope != scopeGlobal {
		note("SCOPE", s.scope, errors.New("choose local, or global for networks of a whole swarm"))
	} else {
		note("INSTANCE", s.instance, datapath.CheckInstance(s.instance))
	}
	peers, err := overlay.ParsePeers(s.peers)
	note("PEERS", s.peers, err)
	if j, err := overlay.ParseJoinConfig(s.join); s.join != "" && (err != nil || len(j.Keys) == 0 || len(j.Peers) == 0) {
		note("JOIN", "…", errors.New("not a token; write what `weft cluster token` prints on a host of the cluster"))
	}
	if s.join != "" && s.peers+s.secret+s.store.Endpoints != "" {
		note("JOIN", "…", errors.New("the token already contains the password and the peers; remove PEERS, SECRET and STORE, or JOIN"))
	}
	note("UNDERLAY", s.underlay, checkUnderlay(s.underlay))
	_, err = record.ParseEncryption(s.encrypt)
	note("ENCRYPT", s.encrypt, err)
	if _, ok := input.Bool(s.hostFirewall); s.hostFirewall != "" && !ok {
		note("HOST_FIREWALL", s.hostFirewall, errors.New("choose true or false"))
	}
	_, err = s.defaultBinding()
	note("HOST_BINDING", s.hostBinding, err)
	_, err = s.port()
	note("GOSSIP_PORT", s.gossipPort, err)
	if i := strings.LastIndex(s.store.Endpoints, "@"); i >= 0 { // The credentials are cut off, because every user can read the error.
		note("STORE", "…"+s.store.Endpoints[i:], errors.New("user and password belong in STORE_USER and STORE_PASSWORD"))
	} else if s.store.Endpoints != "" {
		note("STORE", s.store.Endpoints, s.store.Check())
	}
	if s.store.Endpoints != "" && len(peers) > 0 {
		note("PEERS", s.peers, errors.New("PEERS and STORE are both set; remove one of them"))
	}
	return bad
}

// defaultBinding returns the default host address of published ports. The zero value stands for all addresses.
func (s Settings) defaultBinding() (netip.Addr, error) {
	if s.hostBinding == "" || s.hostBinding == "0.0.0.0" {
		return netip.Addr{}, nil
	}
	addr, err := netip.ParseAddr(s.hostBinding)
	if err != nil || !addr.Is4() || addr.IsMulticast() || addr == netip.AddrFrom4([4]byte{255, 255, 255, 255}) {
		return netip.Addr{}, errors.New("write an IPv4 address of this host, such as 127.0.0.1")
	}
	return addr, nil
}

// poolRanges returns the ranges for automatic subnets. With an error it returns nil, which stands for the defaults.
func (s Settings) poolRanges() ([]options.Range, error) { return options.ParsePools(s.pools) }

// graceTime returns how long forwarding entries to an unreachable host are kept. With an error it returns the default.
func (s Settings) graceTime() (time.Duration, error) {
	if s.grace == "" {
		return defaultGrace, nil
	}
	d, err := input.Duration(s.grace)
	if err != nil {
		return defaultGrace, err
	}
	if d < time.Second {
		return defaultGrace, errors.New("not a time of 1s or more; write it as 10m")
	}
	return d, nil
}

// historyTime returns how long the history of an address is kept; 0 disables it. With an error it returns forever,
// because the default would delete history that the user may have meant to keep.
func (s Settings) historyTime() (time.Duration, error) {
	const forever = time.Duration(math.MaxInt64)
	if s.history == "" {
		return defaultHistory, nil
	}
	d, err := input.Duration(s.history)
	if err != nil {
		return forever, err
	}
	if d < 0 || 0 < d && d < time.Minute {
		return forever, errors.New("not a time of 1m or more; write it as 30d, or 0 for no history")
	}
	return d, nil
}

const defaultHistory = 30 * 24 * time.Hour

// port returns the port for gossip between hosts.
func (s Settings) port() (uint16, error) {
	if s.gossipPort == "" {
		if s.scope == scopeGlobal {
			return SwarmPort, nil
		}
		return gossip.Port, nil
	}
	n, err := strconv.ParseUint(s.gossipPort, 10, 16)
	if err != nil || n == 0 {
		return 0, errors.New("not a port; write 1 to 65535")
	}
	return uint16(n), nil
}

// checkUnderlay returns an error if an entry in the list s is neither a valid interface name nor a unicast address. The
// interface need not exist yet.
func checkUnderlay(s string) error {
	list := input.List(s)
	if len(list) > cluster.MostUnderlays {
		return fmt.Errorf("write at most %d interfaces or addresses", cluster.MostUnderlays)
	}
	for i, name := range list {
		if slices.Contains(list[:i], name) {
			return fmt.Errorf("%s is listed twice", name)
		}
		if err := checkOneUnderlay(name); err != nil {
			return err
		}
	}
	return nil
}

func checkOneUnderlay(s string) error {
	a, err := netip.ParseAddr(s)
	switch {
	case err == nil && (a.IsUnspecified() || a.IsMulticast()):
		return errors.New("no host can have that address; write one of this host")
	case err != nil && (len(s) > 15 || strings.ContainsAny(s, "/: \t\n")):
		return errors.New("write the name of an interface, or an address of this host without a mask")
	}
	return nil
}
