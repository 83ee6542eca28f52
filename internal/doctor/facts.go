package doctor

import (
	"context"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/kernel/survey"
	"github.com/weftnet/weft/internal/overview"
)

// Facts is the input of all checks.
type Facts struct {
	Version string // of this command
	Now     time.Time
	Host    survey.Host
	Plugins []Plugin
	Engine  *engine.Engine    // nil if it does not answer
	Backend string            // of the engine's firewall; may be unknown
	Drivers map[string]string // names of the engine's managed plugins, by their IDs
	Silent  string            // why the engine does not answer
	// EngineSocket is where the engine is asked, whether it answers or not; "" if that is on another host.
	EngineSocket string
	Roots        []string // data directories of the engines on this host
	Mounts       []Mount
	// Services holds the swarm's services, by network ID.
	Services map[string][]engine.Service
	// Flushers lists the firewall configuration files that flush the whole ruleset on reload.
	Flushers []string
	Unread   []string // what could not be read, and why

	usualSocket string // replaces engine.Socket in tests
}

// Plugin is a plugin on this host.
type Plugin struct {
	overview.Host
	// Settings holds the settings that have a value; nil if they are unknown.
	Settings map[string]string
	// Policies holds the text of each network's policy, by network ID; empty if no network has one, or they are unknown.
	Policies map[string]string
	Socket   string // of its admin interface; empty if there is none
	Error    string // why it does not answer
	// Bytes and Inodes are the free space on the file system of its records.
	Bytes, Inodes uint64
	Files         survey.Files
	// Paths holds the path MTU to each other host, or 0 if it could not be measured.
	Paths map[netip.Addr]int
	// GossipPorts holds the result of connecting to the gossip port of each unreachable host.
	GossipPorts map[netip.AddrPort]error
	// Servers lists the DHCP servers that answer, by interface.
	Servers map[string][]netip.Addr
}

// NoteUnread adds the lines of an error, if there is one, to Unread.
func (f *Facts) NoteUnread(err error) {
	if err != nil {
		f.Unread = append(f.Unread, strings.Split(err.Error(), "\n")...)
	}
}

// Read adds the host's facts. root replaces "/" in tests.
func (f *Facts) Read(ctx context.Context, log logrus.FieldLogger, root string) {
	root = filepath.Join("/", root)
	var err error
	f.Host, err = survey.Read(ctx, log, filepath.Join(root, "sys"))
	f.NoteUnread(err)
	f.Flushers = flushingConfigs(root)
	f.Mounts = f.mounts(root)
	for i := range f.Plugins {
		p := &f.Plugins[i]
		if p.Error != "" {
			continue
		}
		p.Bytes, p.Inodes, err = survey.Free(filepath.Dir(p.Socket))
		f.NoteUnread(err)
		p.Files, err = survey.Process(p.Socket)
		f.NoteUnread(err)
		p.GossipPorts = survey.ProbeTCP(ctx, p.unreachableGossipAddrs())
		p.Servers, err = findDHCPServers(ctx, p.Host)
		f.NoteUnread(err)
		want := 0
		for _, o := range p.Cluster.Peers {
			most, _ := tunnelPacketSize(p.Host, o)
			want = max(want, most)
		}
		if want > 0 {
			p.Paths, err = survey.Paths(ctx, peerAddrs(p.Host), want)
			f.NoteUnread(err)
		}
	}
}

type link = survey.Link
