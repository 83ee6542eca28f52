package overlay

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/internal/cluster"
)

const noTransport = "this host does not talk to other hosts yet; see weft status peers"

// Survey asks the other hosts for their settings of a network, which this host need not have.
func (c *Cluster) Survey(ctx context.Context, vni uint32) cluster.Survey {
	_, join := c.requester()
	s := cluster.Survey{Clustered: c.c.Ready(join)}
	var own cluster.Policy
	for _, p := range c.table.Own() {
		if p.VNI == vni && !p.Gone {
			s.Own = new(cluster.SettingsOf(p))
			own = p.Policy
		}
	}
	transport := c.running(ctx)
	if transport == nil {
		s.Incomplete = noTransport
		return s
	}
	// A host that connects during the query is not asked, so look for missing hosts first.
	s.Incomplete = missingHost(transport)
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	advertisements, err := transport.Ask(ctx, vni)
	if err != nil {
		s.Incomplete = "not all hosts answer; see weft status peers, and try again"
	}
	for _, p := range advertisements {
		if p.Gone {
			continue
		}
		s.Hosts = append(s.Hosts, cluster.SettingsOf(p))
		if s.Own != nil && own.DiffersByOptions(p.Policy) {
			s.OtherPolicy = append(s.OtherPolicy, p.Name)
		}
	}
	s.Outdated = c.outdatedHosts(vni, advertisements)
	return s
}

// outdatedHosts returns the names of a network's hosts whose release knows no named policies. For a host that has not
// answered, its last advertisement counts.
func (c *Cluster) outdatedHosts(vni uint32, answers []cluster.Advertisement) (names []string) {
	byHost := map[string]cluster.Advertisement{}
	for _, k := range c.table.Reports() {
		if k.Advertisement.VNI == vni {
			byHost[k.Advertisement.Host] = k.Advertisement
		}
	}
	for _, p := range answers {
		byHost[p.Host] = p
	}
	for _, p := range byHost {
		if !p.Gone && !p.NamesPolicies {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return names
}

// missingHost describes a host that should be a member but is not, with a remedy. It returns "" if there is none.
func missingHost(transport Transport) string {
	members, ok := transport.(requester)
	if !ok {
		return ""
	}
	_, missing, err := members.Hosts()
	if err != nil {
		return err.Error()
	}
	if len(missing) == 0 {
		return ""
	}
	remedy := cmp.Or(members.Stranger(missing[0]), "start it, or, if it will not return, run weft cluster forget "+missing[0])
	return fmt.Sprintf("host %s does not answer: %s", missing[0], remedy)
}
