// Package statefiles finds what networks need in the plugin's state directory, and only the administrator can put
// there: tokens, certificates and sockets. docker plugin rm deletes them, and the next installation has another directory.
package statefiles

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// RelayUnit is the manual's systemd unit for an Open vSwitch that does not run as root. Its instance is a plugin's ID.
const RelayUnit = "/etc/systemd/system/weft-ovsdb@.service"

// Needs holds the services that a plugin's networks depend on.
type Needs struct {
	// Relay is set if the host has [RelayUnit].
	Relay bool

	servers     map[string]bool // by URL; true if the server's certificate is from an unknown authority
	openVSwitch bool
}

// Of returns the needs of a plugin's networks and pools.
func Of(networks []status.Network, pools []poolstatus.Pool) *Needs {
	n := &Needs{servers: map[string]bool{}}
	for _, network := range networks {
		n.AddNetwork(network.Options)
	}
	for _, pool := range pools {
		if s := pool.Server; s != nil {
			n.addServer(s.URL, strings.Contains(s.Warning, errtext.UnknownAuthority))
		}
	}
	return n
}

// AddNetwork adds the needs of a network with these driver options.
func (n *Needs) AddNetwork(driverOptions map[string]string) {
	if strings.HasPrefix(driverOptions["bridge"], datapath.OVS) {
		n.openVSwitch = true
	}
}

// AddPool adds the needs of a pool with these IPAM options.
func (n *Needs) AddPool(ipamOptions map[string]string) { n.addServer(ipamOptions["server"], false) }

func (n *Needs) addServer(url string, untrusted bool) {
	url = strings.TrimSpace(url)
	if options.ServerName(url) != "" {
		n.servers[url] = n.servers[url] || untrusted
	}
}

// Dir is the path of a state directory.
type Dir string

// Missing returns a finding for each needed file that the directory lacks, with the command that puts it there.
func (d Dir) Missing(n *Needs) (list []health.Finding) {
	for _, url := range slices.Sorted(maps.Keys(n.servers)) {
		list = append(list, d.missingForServer(url, n.servers[url])...)
	}
	if n.openVSwitch && d.lacks("ovsdb.sock") {
		list = append(list, d.missingOVSSocket(n.Relay))
	}
	return list
}

func (d Dir) missingOVSSocket(relay bool) health.Finding {
	if plugin, managed := strings.CutSuffix(string(d), "/propagated-mount"); relay && managed {
		finding := health.StateFileMissing.Of("Open vSwitch", "its relay's socket")
		return finding.Doing("systemctl enable --now weft-ovsdb@%s", filepath.Base(plugin))
	}
	finding := health.StateFileMissing.Of("Open vSwitch", "its socket; it must be running, as root or with the relay in docs/integrations.md")
	return finding.Doing(`ovs-vsctl -- --id=@m create manager target=\"punix:%s/ovsdb.sock\" -- add open . manager_options @m`, d)
}

func (d Dir) missingForServer(url string, untrusted bool) (list []health.Finding) {
	add := func(what, command, file string) {
		finding := health.StateFileMissing.Of("address server "+url, "%s", what)
		list = append(list, finding.Doing(`%s"%s/%s"`, command, d, file))
	}
	name := options.ServerName(url)
	if strings.HasPrefix(url, "unix:") {
		if d.lacks(name) {
			add("its socket", "start weft-ipam with --listen unix:", name)
		}
		return list
	}
	token, certificate := "servers/"+name+".token", "servers/"+name+".crt"
	if d.lacks(token) {
		add("this host's token", "install -Dm600 ipam.token ", token)
	}
	// Without a token, the plugin makes no call, and cannot learn whether it trusts the server.
	if d.lacks(certificate) && (untrusted || d.lacks(token)) {
		add("the certificate of its CA, unless that is a public one", "install -Dm600 ipam.crt ", certificate)
	}
	return list
}

// lacks follows no symbolic link, whose target may exist inside the plugin only.
func (d Dir) lacks(file string) bool {
	_, err := os.Lstat(filepath.Join(string(d), file))
	return errors.Is(err, fs.ErrNotExist)
}
