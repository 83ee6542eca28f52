package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/cluster/gossip"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/logs"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/web"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/overlay"
)

// settings are the settings of `weft serve`.
type settings struct {
	logLevel, logFormat, pools, scope, instance                string
	peers, secret, underlay, grace, gossipPort, history, guard string
	encrypt, join                                              string
	store                                                      store.EtcdConfig // unused without Endpoints
	state, socket, metrics                                     string
	// root is the directory that has the default paths: see program.hostPath.
	root string
	// legacyRebooted means that the host has rebooted since a legacy state had kernel objects: see
	// adoptLegacyState.
	legacyRebooted bool
}

// complete sets the defaults that depend on other settings. A managed plugin gets its paths
// explicitly, because each has its own file system. The socket is always set, so that calls are
// answered even if the settings are wrong.
func (s *settings) complete() {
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
func (s settings) defaultState(instance string) string {
	return filepath.Join(s.root, instancePath(defaultState, instance))
}

// defaultSocket returns the default socket of an instance.
func (s settings) defaultSocket(instance string) string {
	return filepath.Join(s.root, instancePath(strings.TrimSuffix(defaultSocket, ".sock"), instance)+".sock")
}

// instancePath returns path for the default instance, and path-INSTANCE for any other.
func instancePath(path, instance string) string {
	if instance == datapath.DefaultInstance {
		return path
	}
	return path + "-" + instance
}

// check returns all errors in the settings at once. Settings can be changed only while the plugin
// is disabled, and each attempt takes its networks away from the engine for a while.
func (s settings) check() error {
	var bad []string
	note := func(name, value string, err error) {
		if err != nil {
			bad = append(bad, fmt.Sprintf("%s=%.60q: %s", name, value, strings.TrimPrefix(err.Error(), "pools: ")))
		}
	}
	_, err := options.ParsePools(s.pools)
	note("POOLS", s.pools, err)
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
	_, err = s.graceTime()
	note("GRACE", s.grace, err)
	_, err = s.historyTime()
	note("HISTORY", s.history, err)
	_, err = s.port()
	note("GOSSIP_PORT", s.gossipPort, err)
	if s.guard != "" && s.guard != "on" && s.guard != "off" {
		note("FORWARD_GUARD", s.guard, errors.New("choose on or off"))
	}
	if i := strings.LastIndex(s.store.Endpoints, "@"); i >= 0 { // everybody can read the error
		note("STORE", "…"+s.store.Endpoints[i:], errors.New("user and password belong in STORE_USER and STORE_PASSWORD"))
	} else if s.store.Endpoints != "" {
		note("STORE", s.store.Endpoints, s.store.Check())
	}
	if s.store.Endpoints != "" && len(peers) > 0 {
		note("PEERS", s.peers, errors.New("PEERS and STORE are both set; remove one of them"))
	}
	if len(bad) == 0 {
		return nil // a wrong log level, or no metrics, do not affect networks
	}
	note("LOG_LEVEL", s.logLevel, s.checkLogLevel())
	note("LOG_FORMAT", s.logFormat, s.checkLogFormat())
	note("METRICS", s.metrics, s.checkMetrics())
	note("STORE", "", s.checkOrphanStoreSettings())
	return fmt.Errorf("settings: %s (docker plugin disable -f, docker plugin set, docker plugin enable)", strings.Join(bad, "; "))
}

// checkLogLevel, checkLogFormat, checkMetrics and checkOrphanStoreSettings are separate from check, because
// networks work even if they are wrong.
func (s settings) checkLogLevel() error {
	if _, err := logrus.ParseLevel(s.logLevel); s.logLevel != "" && err != nil {
		return errors.New("choose from trace, debug, info, warn, error")
	}
	return nil
}

func (s settings) checkLogFormat() error {
	if s.logFormat != "" && !slices.Contains(logs.Formats, s.logFormat) {
		return fmt.Errorf("choose from %s", strings.Join(logs.Formats, ", "))
	}
	return nil
}

func (s settings) checkMetrics() error {
	if s.metrics == "" {
		return nil
	}
	_, err := web.Address(s.metrics)
	return err
}

// checkOrphanStoreSettings returns an error if there are settings for a store, but no store.
func (s settings) checkOrphanStoreSettings() error {
	if s.store.Endpoints != "" || s.store.CA+s.store.Cert+s.store.Key+s.store.User+s.store.Password == "" {
		return nil
	}
	return errors.New("STORE_… is set, but no store; write etcd://host:2379, or remove STORE_…")
}

// graceTime returns how long forwarding entries to an unreachable host are kept.
func (s settings) graceTime() (time.Duration, error) {
	if s.grace == "" {
		return defaultGrace, nil
	}
	d, err := time.ParseDuration(s.grace)
	if err != nil || d < time.Second {
		return 0, errors.New("not a time of 1s or more; write it as 10m")
	}
	return d, nil
}

// historyTime returns how long the history of an address is kept; 0 disables it.
func (s settings) historyTime() (time.Duration, error) {
	if s.history == "" {
		return defaultHistory, nil
	}
	d, err := time.ParseDuration(s.history)
	if err != nil || d < 0 || 0 < d && d < time.Minute {
		return 0, errors.New("not a time of 1m or more; write it as 720h, or 0 for no history")
	}
	return d, nil
}

const defaultHistory = 30 * 24 * time.Hour

// port returns the port for gossip between hosts.
func (s settings) port() (uint16, error) {
	if s.gossipPort == "" {
		if s.scope == scopeGlobal {
			return swarmPort, nil
		}
		return gossip.Port, nil
	}
	n, err := strconv.ParseUint(s.gossipPort, 10, 16)
	if err != nil || n == 0 {
		return 0, errors.New("not a port; write 1 to 65535")
	}
	return uint16(n), nil
}

// checkUnderlay returns an error if a part of s can be neither the name of an interface, which may appear
// later, nor an address of one.
func checkUnderlay(s string) error {
	list := strings.Split(s, ",")
	if s == "" {
		return nil
	}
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
	case s == "":
		return errors.New("write names or addresses with one comma between them")
	case err == nil && (a.IsUnspecified() || a.IsMulticast()):
		return errors.New("no host can have that address; write one of this host")
	case err != nil && (len(s) > 15 || strings.ContainsAny(s, "/: \t\n")):
		return errors.New("write the name of an interface, or an address of this host without a mask")
	}
	return nil
}
