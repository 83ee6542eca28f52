package hoststatus

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/overlay"
)

func clusterFindings(c overlay.Status) (list []health.Finding) {
	if c.Deaf.Error != "" {
		list = append(list, etcdFinding(c.Deaf))
	}
	if !c.Alone.IsZero() {
		list = append(list, health.HostAlone.Of("", "since %s", c.Alone.Format(time.RFC3339)))
	}
	for _, p := range UnreachableHosts(c) {
		list = append(list, unreachableFinding(c, p))
	}
	for _, p := range c.Peers {
		if !p.Unreachable.IsZero() {
			continue
		}
		if !p.Indirect.IsZero() {
			list = append(list, health.HostIndirect.Of("host "+p.Name, "since %s", p.Indirect.UTC().Format(time.RFC3339)).About(p.ID))
		}
		if r := p.Relay; r != nil {
			list = append(list, health.HostRelayed.Of("host "+p.Name, "relayed by %s, as %s", cmp.Or(r.By, "nobody"), r.Reason).About(p.ID))
		}
	}
	for _, t := range c.Warnings {
		if t.Member != "" {
			continue // the host is among the unreachable ones
		}
		if t.Forgotten {
			continue // see Host.forgotten
		}
		code := health.HostRefused
		if t.Duplicate {
			code = health.HostIDDuplicate
		}
		list = append(list, withRemedy(code.Of(t.Peer, "%s", t.Reason), t.Remedy).About(t.ID))
	}
	return list
}

// forgotten returns the finding that other hosts keep this one out. It names the containers that a join would announce.
func (d Host) forgotten() []health.Finding {
	var hosts, containers []string
	for _, t := range d.Cluster.Warnings {
		if t.Forgotten {
			hosts = append(hosts, t.Peer)
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	for _, e := range d.Endpoints {
		onOverlay := slices.ContainsFunc(d.Networks, func(n status.Network) bool { return n.ID == e.Network && n.VNI != 0 })
		if onOverlay {
			containers = append(containers, cmp.Or(e.Container, "endpoint "+terminal.Short(e.ID)))
		}
	}
	f := health.HostForgotten.Of("", "by %s", strings.Join(hosts, ", "))
	if len(containers) > 0 {
		slices.Sort(containers)
		f.Detail += "; its containers on overlay networks: " + strings.Join(slices.Compact(containers), ", ")
	}
	return []health.Finding{f}
}

// disputes returns a finding for each conflict with another host.
func (d Host) disputes() (list []health.Finding) {
	for _, c := range d.Cluster.Disputes {
		f := health.ClusterConflict.Of("", "%s", c.Reason)
		if c.Policy {
			f = health.PoliciesDiffer.Of(d.subjectOfVNI(c.VNI), "%s", c.Reason)
		}
		f = withRemedy(f, c.Remedy).About(c.ID)
		f.VNI = c.VNI
		list = append(list, f)
	}
	return list
}

// subjectOfVNI returns an overlay as the subject of a finding, or "" if this host does not have it.
func (d Host) subjectOfVNI(vni uint32) string {
	for _, n := range d.Networks {
		if n.VNI == vni {
			return "network " + Title(n)
		}
	}
	return ""
}

// etcdFinding returns the finding about an outage of etcd.
func etcdFinding(outage cluster.Deafness) health.Finding {
	if outage.FullAt == 0 {
		return health.EtcdUnavailable.Of("", "%s", outage.Error)
	}
	f := health.EtcdFull.Of("", "%s", outage.Error)
	f.Do = strings.Replace(f.Do, "REVISION", strconv.FormatInt(outage.FullAt, 10), 1)
	return f
}

// UnreachableHosts returns each member that does not answer, once. A configured peer stays among them after its grace
// time. During an outage of etcd there are none, because a running host may then lack its lease.
func UnreachableHosts(c overlay.Status) (list []cluster.Peer) {
	if c.Deaf.Error != "" {
		return nil
	}
	for _, p := range c.Peers {
		if !p.Unreachable.IsZero() {
			list = append(list, p)
		}
	}
	for _, t := range c.Warnings {
		listed := slices.ContainsFunc(list, func(p cluster.Peer) bool { return p.ID == t.ID })
		if t.Member != "" && !listed {
			list = append(list, cluster.Peer{ID: t.ID, Name: t.Member, Unreachable: t.Since})
		}
	}
	return list
}

// unreachableFinding returns the finding about an unreachable peer.
func unreachableFinding(c overlay.Status, p cluster.Peer) health.Finding {
	f := health.HostUnreachable.Of("host "+p.Name, "since %s", p.Unreachable.UTC().Format(time.RFC3339)).About(p.ID)
	if !c.Alone.IsZero() {
		return f.Doing("this host has no token or PEERS any more; return with a token of another host: weft cluster join TOKEN")
	}
	if t, missing := cluster.MissingUnderlay(c.Warnings); missing {
		return withRemedy(f, t.Remedy)
	}
	for _, t := range c.Warnings {
		if t.Member != "" && t.ID == p.ID {
			f.Detail += ", " + t.Reason
			return withRemedy(f, t.Remedy)
		}
	}
	return f
}
