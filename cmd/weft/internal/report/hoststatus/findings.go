package hoststatus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// Findings returns all problems in the status, the most severe first.
func (d Host) Findings() []health.Finding {
	list := []health.Finding{}
	add := func(f health.Finding) { list = append(list, f) }
	if d.Phase == Failed {
		add(d.pluginFailed())
	}
	if d.WriteError != "" {
		f := health.PluginFailed.Of("", "its records cannot be written: %s", d.WriteError)
		f.Follows = "containers with a weft network may not start; running ones keep their traffic and their leases"
		add(f.Doing("make the file writable: see `df` and `dmesg` for its disk; the plugin needs no restart, unless the file is damaged"))
	}
	for _, l := range d.Failing {
		add(health.TaskEnded.Of("", "%s", l))
	}
	for _, line := range d.WrongSettings {
		add(wrongSetting(line))
	}
	for _, former := range d.FormerDUIDs {
		add(health.IdentityChanged.Of("", "its disk was in another machine, with DUID %s", former).About(former).
			Doing("if that machine is off for good: `weft identity adopt %s`; if this host is a clone of it: `weft identity keep`", former))
	}
	if d.Unserved != "" {
		add(health.MetricsUnserved.Of("", "%s", d.Unserved))
	}
	if d.Drift.Error != "" {
		add(health.RepairIncomplete.Of("", "%s", d.Drift.Error))
	}
	if len(d.Drift.Repeating) > 0 {
		add(health.RepairRepeating.Of("", "%s", d.Drift.Repeating[0]))
	}
	if len(d.Unclaimed) > 0 {
		add(unclaimed(d.Unclaimed))
	}
	for _, n := range d.Networks {
		if n.Warning != "" {
			code := health.NetworkCut
			if n.Renumbered {
				code = health.ParentRenumbered
			}
			if n.Options["dns"] != "" { // a network with dns=true has no parent, so its warning is about DNS
				code = health.NamesUnserved
			}
			add(withRemedy(code.Of("network "+Title(n), "%s", n.Warning), n.Remedy).About(n.ID))
		}
		for _, text := range n.Misreads {
			add(health.MisreadOption.Of("network "+Title(n), "%s", text).About(n.ID))
		}
		if n.Unchecked {
			add(antispoofUndecided(n))
		}
		if n.EgressGatewayMissing {
			add(egressGatewayMissing(n))
		}
	}
	for _, e := range d.Endpoints {
		if e.State == "lost" {
			add(health.EndpointLost.Of("endpoint "+terminal.Short(e.ID), "%s", e.Link).About(e.ID).ForContainer(e.Container))
		}
	}
	var holders *Holders // holders is computed lazily: metrics are scraped every few seconds, and seldom need container names
	for _, e := range d.Endpoints {
		if len(e.Refused) > 0 {
			if holders == nil {
				holders = d.Holders()
			}
			add(d.forgedSource(cmp.Or(container(e, holders), "endpoint "+terminal.Short(e.ID)), e, holders))
		}
	}
	for _, p := range d.Pools {
		list = append(list, poolFindings(p)...)
	}
	list = append(list, d.policyFindings()...)
	list = append(list, d.waitingPorts()...)
	list = append(list, d.closedPorts()...)
	list = append(list, d.missingGroups()...)
	list = append(list, d.outdatedRoutes()...)
	list = append(list, d.reachedFlowLimits()...)
	list = append(list, d.blockedPorts()...)
	list = append(list, d.addressConflicts()...)
	list = append(list, d.outdatedGateways()...)
	list = append(list, d.unreleased()...)
	list = append(list, clusterFindings(d.Cluster)...)
	list = append(list, d.forgotten()...)
	list = append(list, d.disputes()...)
	for i, f := range list {
		list[i] = f.For(d.Installation)
	}
	health.Sort(list)
	return list
}

// wrongSetting returns the finding for a line that begins with the name of a setting.
func wrongSetting(line string) health.Finding {
	f := health.SettingWrong.Of("", "%s", line)
	if name := settingName().FindString(line); name != "" {
		f.Do = strings.Replace(f.Do, "KEY", name, 1)
	}
	return f
}

var settingName = lazyregexp.New(`^[A-Z_]+\b`)

// antispoofUndecided returns the finding for a stored network that has no setting for anti-spoofing.
func antispoofUndecided(n status.Network) health.Finding {
	f := health.SenderUnchecked.Of("network "+Title(n), "the network predates the source address check").About(n.ID)
	f.Do = strings.ReplaceAll(f.Do, "NETWORK", Title(n))
	return f
}

// egressGatewayMissing returns the finding for a network whose egress gateway container is not running.
func egressGatewayMissing(n status.Network) health.Finding {
	who := strings.NewReplacer("group:", "container of group ", "container:", "container ").Replace(n.Options["egress"])
	f := health.EgressGatewayMissing.Of("network "+Title(n), "no %s runs, so outbound traffic is blocked", who).About(n.ID)
	f.Do = n.EgressGatewayRemedy()
	if n.EgressGateway().Container != "" {
		f.Do += "; if it was renamed: weft doctor"
	}
	return f
}

// KeepAntispoofing is the remedy for dropped frames of a container that is an egress gateway.
const KeepAntispoofing = "this is normal while an egress gateway starts; keep anti-spoofing on, or what it forwards leaves past its tunnel"

// unclaimed returns one finding for all kernel objects without a record, because each container may have many.
func unclaimed(list []string) health.Finding {
	return health.Unclaimed.Of("", "`weft status -o wide` lists %d", len(list))
}

// forgedSource returns the finding that weft drops an endpoint's frames. Without an IPAM, weft knows no address of
// the container, even if a DHCP client inside it obtains one.
func (d Host) forgedSource(subject string, e status.Endpoint, holders *Holders) health.Finding {
	f := health.SenderRefused.Of(subject, "%s", describeDrops(e)).About(e.ID)
	name := container(e, holders)
	if name != "" && slices.ContainsFunc(d.Endpoints, func(o status.Endpoint) bool { return o.EgressGateway && container(o, holders) == name }) {
		return f.Doing(KeepAntispoofing)
	}
	for _, n := range d.Networks {
		if n.ID == e.Network && len(n.Subnets) == 0 {
			return f.Doing("for an address from the LAN's DHCP server, create the network with --ipam-driver weft:latest --ipam-opt dhcp=%s, "+
				"and without a DHCP client in the container", n.Link)
		}
	}
	return f
}

// describeDrops says how many frames of an endpoint were dropped, and why.
func describeDrops(e status.Endpoint) string {
	var all uint64
	var reasons []string
	for _, r := range slices.Sorted(maps.Keys(e.Refused)) {
		all += e.Refused[r]
		reasons = append(reasons, fmt.Sprintf("%s %d", r, e.Refused[r]))
	}
	frames := "frames"
	if all == 1 {
		frames = "frame"
	}
	return fmt.Sprintf("%d %s dropped (%s)", all, frames, strings.Join(reasons, ", "))
}

// withRemedy replaces the finding's general remedy with a specific one, if there is one.
func withRemedy(f health.Finding, remedy string) health.Finding {
	if remedy != "" {
		f.Do = remedy
	}
	return f
}

func (d Host) unreleased() (list []health.Finding) {
	for _, text := range d.Unreleased {
		list = append(list, health.ServerFailing.Of("removed network", "%s", text))
	}
	return list
}

func serverFindings(p poolstatus.Pool) (list []health.Finding) {
	if p.Server == nil {
		return nil
	}
	if p.Server.Warning != "" {
		f := health.ServerFailing.Of("pool "+p.Pool, "%s", p.Server.Warning).About(p.Pool)
		if strings.Contains(f.Detail, errtext.ToServerFile) { // the token or the certificate is at fault, not the server
			f.Do = "write that file; if it is missing, `weft doctor` shows the command"
		}
		list = append(list, f)
	}
	for _, a := range p.Server.Unknown {
		list = append(list, health.AddressOrphan.Of("pool "+p.Pool, "the server lists %s for this host, which has no record of it", a).About(p.Pool))
	}
	for _, a := range p.Server.Unlisted {
		list = append(list, health.AddressOrphan.Of("pool "+p.Pool, "this host has %s, which the server does not list for it", a).About(p.Pool))
	}
	return list
}

// PoolName names a subnet together with its tenant, if it has one. It is the ID of findings about the pool.
func PoolName(subnet, tenant string) string {
	if tenant == "" {
		return subnet
	}
	return subnet + " of tenant " + tenant
}

func poolFindings(p poolstatus.Pool) (list []health.Finding) {
	name := PoolName(p.Pool, p.Tenant())
	subject := "pool " + name
	if p.Warning != "" {
		code := health.PoolFull
		if p.Fallback > 0 {
			code = health.DHCPFallback
		}
		list = append(list, withRemedy(code.Of(subject, "%s", p.Warning), p.Remedy).About(name))
	}
	for _, a := range p.Stranded {
		list = append(list, health.AddressStranded.Of(subject, "%s", a).About(name))
	}
	list = append(list, serverFindings(p)...)
	list = append(list, addressChanges(p)...)
	if p.DHCP == nil {
		return list
	}
	for _, l := range p.DHCP.Leases {
		if l.LastError != "" {
			list = append(list, leaseFinding(p, l))
		}
	}
	return list
}
