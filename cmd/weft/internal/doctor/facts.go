package doctor

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/enginedefaults"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/netmanager"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/rulediff"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/logs"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/resolver"
)

// Facts is the input of all checks.
type Facts struct {
	Version  string // the version of this command
	Commit   string // the commit of this command
	Now      time.Time
	Host     hostinfo.Host
	HostName string
	Plugins  []Plugin
	Engine   *engine.Engine    // the engine's state, or nil if the engine does not respond
	Backend  string            // the engine's firewall backend; empty if unknown
	Drivers  map[string]string // names of the engine's managed plugins, by their IDs
	Silent   string            // the error if the engine does not respond
	// Client has the engine's socket, even if the engine is down. It is zero for a remote engine.
	Client engine.Client
	Roots  []string // data directories of the engines on this host
	Mounts []Mount
	// Unregistered lists the running plugins whose network driver the engine lacks.
	Unregistered []string
	// DisabledForSwarm lists the disabled plugins with SCOPE=global.
	DisabledForSwarm []string
	// DamagedPlugins describes the first damaged file of each plugin, by the plugin's name.
	DamagedPlugins map[string]string
	// Services holds the swarm's services, by network ID.
	Services map[string][]engine.Service
	// SwarmTasks holds the tasks of the whole swarm, if this node is a manager.
	SwarmTasks []engine.SwarmTask
	// PortMaps holds the -p options of the containers on routed networks, by container ID.
	PortMaps map[string][]engine.Port
	// EndpointOptions holds the options of the endpoints that may send from a whole subnet, by endpoint ID.
	EndpointOptions map[string]map[string]string
	// Stopped holds the details of the stopped and restarting containers that depend on weft, by container ID.
	Stopped map[string]engine.Container
	// Unpinned lists the names of the containers that can lose their LAN addresses.
	Unpinned []string
	// Projects lists the Compose projects that have containers.
	Projects []Project
	// EngineConfig holds the network settings of dockerd. EngineConfigError says why it may have others.
	EngineConfig      engine.Config
	EngineConfigError string
	EnginePools       []engine.Pool
	// Managers lists the network managers that can take weft's links.
	Managers []netmanager.Manager
	// LinkClients names the DHCP clients that run for single links of weft's, by link.
	LinkClients map[string]string
	// DamagedFirewalls lists the files of iptables-save that have a rule of weft's without its mark match.
	DamagedFirewalls []string
	// savedRulesets lists the files of nft that have rules of weft's.
	savedRulesets []savedRuleset
	// firewall has the host's rules, if weft forwards packets for containers.
	firewall *rulediff.Firewall
	// comparisons holds what these rules do differently with Docker's bridge, by network ID.
	comparisons map[string]rulediff.Result
	// Flushers lists the firewall configuration files that flush the whole ruleset on reload.
	Flushers []string
	Unread   []string // what could not be read, and why
	// EngineSlow is set if Silent is a timeout.
	EngineSlow bool

	// gatewayProbes holds the results of ProbeGateways, by network ID.
	gatewayProbes map[string]gatewayProbe
	// faults holds the results of ReadContainerFaults, by container ID.
	faults map[string]explain.Faults
	// containerDNS says where the running containers send their DNS queries, by container ID.
	containerDNS map[string]explain.DNSSettings
	// inspected has the details of the running containers that depend on weft, by ID.
	inspected map[string]engine.Container
	// autoRemove says which running containers have --rm, by name.
	autoRemove map[string]bool
	// strandedSidecars lists the containers that run in a network namespace that its owner has left.
	strandedSidecars []engine.Container
	// outOfRetries says which stopped containers have used up the retries of on-failure, by ID.
	outOfRetries map[string]bool
	// running and portReaders hold the results of ReadPortReaders.
	running     []engine.Container
	portReaders portreader.Readers
	// unfinishedMoves lists the moves of networks that have a journal.
	unfinishedMoves []move.Unfinished
	// halfUpgraded lists the plugins whose last upgrade was not finished.
	halfUpgraded []string
	// hasServiceRecords is set if weft has run as a service on this host.
	hasServiceRecords bool
	// noNameserver is set if the host has no DNS server.
	noNameserver bool
	// hostDNS lists the servers in the host's resolv.conf.
	hostDNS []netip.Addr
	// wantedDNS lists the same servers as a plugin reports them.
	wantedDNS []string
	// pluginConfigs lists the files in which the engine notes that weft's plugins are enabled.
	pluginConfigs []string

	usualSocket string // replaces engine.Socket in tests
}

// Plugin is a plugin on this host.
type Plugin struct {
	hoststatus.Host
	// Settings holds the settings that have a value; nil if they are unknown.
	Settings map[string]string
	// Policies holds the text of each network's policy, by network ID; empty if no network has one, or they are unknown.
	Policies map[string]string
	// Members holds each network's containers on all hosts, by network ID, if a network has a policy or dns=true.
	Members map[string][]matrix.Member
	Socket  string // the path of the admin socket; empty if there is none
	Error   string // the error if the plugin does not respond
	Slow    bool   // whether that error is a timeout
	// Bytes and Inodes are the free space on the file system that holds the plugin's records.
	Bytes, Inodes uint64
	Files         hostinfo.Files
	// Paths holds the path MTU to each other host, or 0 if it could not be measured.
	Paths map[netip.Addr]int
	// GossipPorts holds the result of connecting to the gossip port of each unreachable host.
	GossipPorts map[netip.AddrPort]error
	// peerRoutes holds the routes to these hosts.
	peerRoutes map[netip.Addr]peerRoute
	// Log holds the last log lines of a swarm's plugin.
	Log []logs.Line
	// MissingFiles has the tokens, certificates and sockets that the state directory lacks.
	MissingFiles []health.Finding
	// Servers lists the DHCP servers that replied, by interface.
	Servers map[string][]dhcp.Server
	// outdated holds the containers of the networks whose subnet these servers do not serve, by network ID.
	outdated map[string][]attachment
	// unfollowed holds the new routers of the networks that keep their gateway, by network ID.
	unfollowed map[string]driver.RouterReport
}

// ForSwarm reports whether the plugin has SCOPE=global.
func (p Plugin) ForSwarm() bool { return p.Settings["SCOPE"] == "global" }

// NoteUnread adds the lines of an error, if there is one, to Unread.
func (f *Facts) NoteUnread(err error) {
	if err != nil {
		f.Unread = append(f.Unread, strings.Split(err.Error(), "\n")...)
	}
}

// Read adds the host's facts. root replaces "/" in tests.
func (f *Facts) Read(ctx context.Context, log logrus.FieldLogger, root string) {
	defer progress.Begin(ctx, "reading the host's links and firewall").End()
	root = filepath.Join("/", root)
	var err error
	f.Host, err = hostinfo.Read(ctx, log, filepath.Join(root, "sys"))
	f.NoteUnread(err)
	f.HostName, err = os.Hostname()
	f.NoteUnread(err)
	f.DamagedFirewalls = DamagedFirewallFiles(root)
	f.readSavedRulesets(ctx, root)
	f.readFirewall(ctx)
	f.Flushers = flushingConfigs(root)
	f.readNetworkManagers(root)
	f.Mounts = f.mounts(root)
	f.pluginConfigs = f.enabledPluginConfigs()
	_, err = os.Stat(filepath.Join(root, "var/lib/weft/weft.db"))
	f.hasServiceRecords = err == nil
	f.noNameserver = lacksNameserver(root)
	f.hostDNS = enginedefaults.HostDNS(filepath.Join(root, "etc/resolv.conf"))
	f.wantedDNS = resolver.ServersIn(filepath.Join(root, "etc/resolv.conf"))
	f.DisabledForSwarm = f.disabledSwarmPlugins()
	f.DamagedPlugins = f.damagedPlugins()
	f.halfUpgraded = f.halfUpgradedPlugins()
	f.readUnfinishedMoves()
	for i := range f.Plugins {
		p := &f.Plugins[i]
		if p.Error != "" {
			continue
		}
		p.Bytes, p.Inodes, err = hostinfo.Free(filepath.Dir(p.Socket))
		f.NoteUnread(err)
		p.Files, err = hostinfo.Process(p.Socket)
		f.NoteUnread(err)
		p.MissingFiles = f.missingStateFiles(*p, root)
	}
}

type link = hostinfo.Link
