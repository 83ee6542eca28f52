package install

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/safefile"
)

const (
	// zone exists on every host. A new zone would need a reload, which deletes the user's runtime rules.
	zone = "trusted"
	// allInterfaces matches all of weft's interfaces. If it has a zone, the user has chosen that.
	allInterfaces = "wf+"
)

// zoneInterfaces are weft's bridges and encrypted tunnels. The links of host_access are left out, because the whole
// LAN can send to them.
var zoneInterfaces = []string{datapath.BridgePrefix + "+", datapath.EncryptedLinkPrefix + "+"}

// Firewalld changes firewalld with its client, firewall-cmd. If firewalld does not run, there are no steps.
type Firewalld struct {
	Client steps.Program
	Ignore bool // Ignore is for rootless Docker, whose interfaces firewalld does not see.
}

// binding is an interface in firewalld's runtime or permanent configuration.
type binding struct {
	flags []string // flags select the configuration.
	name  string
	zone  string // zone is "" if the interface has none.
	// covered is true if allInterfaces has a zone.
	covered bool
}

// Install returns the steps that let containers connect to the outside. They admit no connection from the outside.
func (f Firewalld) Install(ctx context.Context) (list []steps.Step, err error) {
	bindings, err := f.bindings(ctx)
	for _, b := range bindings {
		if b.zone == "" && !b.covered {
			list = append(list, f.change(b, "add").UndoneBy(f.change(b, "remove")))
		}
	}
	return list, err
}

// Uninstall returns the steps that reverse those of Install.
func (f Firewalld) Uninstall(ctx context.Context) (list []steps.Step, err error) {
	bindings, err := f.bindings(ctx)
	for _, b := range bindings {
		if b.zone == zone {
			list = append(list, f.change(b, "remove").UndoneBy(f.change(b, "add")))
		}
	}
	return list, err
}

// Advice returns a note for each of weft's bridges that has no zone, because the user has named it. Install leaves these
// alone: a name is the way to keep a network outside the zone. It also warns if the zone has allInterfaces.
func (f Firewalld) Advice(ctx context.Context, bridges []string) []string {
	if f.Ignore {
		return nil
	}
	out, err := f.Client.Output(ctx, "--list-all-zones")
	if err != nil {
		return nil // firewalld does not run.
	}
	return adviseZones(zonesByInterface(string(out)), bridges)
}

func adviseZones(zones map[string]string, bridges []string) (notes []string) {
	if zones[allInterfaces] == zone {
		remove := steps.Line("firewall-cmd", "--zone="+zone, "--remove-interface="+allInterfaces)
		notes = append(notes, fmt.Sprintf("Warning: firewalld trusts %s, so a LAN network opens all ports of this host to the LAN. Type:\n"+
			"  %s && %[2]s --permanent && weft install", allInterfaces, remove))
	}
	for _, bridge := range bridges {
		if hasZone(zones, bridge) {
			continue
		}
		add := steps.Line("firewall-cmd", "--permanent", "--zone="+zone, "--add-interface="+bridge)
		notes = append(notes, fmt.Sprintf("Bridge %s is in no zone of firewalld. To let its containers reach the outside and the host:\n"+
			"  %s && firewall-cmd --reload", bridge, add))
	}
	return notes
}

func hasZone(zones map[string]string, link string) bool {
	for pattern := range zones {
		prefix, isWildcard := strings.CutSuffix(pattern, "+")
		if pattern == link || isWildcard && strings.HasPrefix(link, prefix) {
			return true
		}
	}
	return false
}

func (f Firewalld) change(b binding, verb string) steps.Step {
	args := []string{"--zone=" + zone, "--" + verb + "-interface=" + b.name}
	step := f.Client.Step(slices.Concat(b.flags, args)...)
	return steps.Step{Line: step.Line, Do: func(ctx context.Context) error {
		if err := step.Do(ctx); err != nil || !slices.Contains(b.flags, "--permanent") {
			return err
		}
		return safefile.SyncFileSystem("/etc/firewalld") // firewalld does not flush the zone's file.
	}}
}

func (f Firewalld) running(ctx context.Context) bool {
	_, err := f.Client.Output(ctx, "--state")
	return err == nil
}

func (f Firewalld) bindings(ctx context.Context) (list []binding, err error) {
	if f.Ignore || !f.running(ctx) {
		return nil, nil
	}
	for _, flags := range [][]string{nil, {"--permanent"}} {
		out, err := f.Client.Output(ctx, append(flags, "--list-all-zones")...)
		if err != nil {
			return nil, fmt.Errorf("list firewalld's zones: %w", err)
		}
		zones := zonesByInterface(string(out))
		for _, name := range zoneInterfaces {
			list = append(list, binding{flags: flags, name: name, zone: zones[name], covered: zones[allInterfaces] != ""})
		}
	}
	return list, nil
}

// zonesByInterface parses the output of firewall-cmd --list-all-zones.
func zonesByInterface(text string) map[string]string {
	zones := map[string]string{}
	current := ""
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
		case strings.HasPrefix(line, words[0]): // Only a zone's name is not indented.
			current = words[0]
		case words[0] == "interfaces:":
			for _, name := range words[1:] {
				zones[name] = current
			}
		}
	}
	return zones
}
