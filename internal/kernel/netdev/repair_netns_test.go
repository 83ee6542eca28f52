package netdev

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// A chain with the right rules has no effect, or the wrong one, if it is attached in the wrong place.
func TestRepairReplacesChainWithWrongHookPriorityOrLink(t *testing.T) {
	groups := map[string]chainGroup{
		"FastPaths":     hookGroup(sampleFastPaths[0]),
		"Markers":       marker{Marker: sampleMarkers[0]}.group(),
		"Services":      servicePort(sampleServicePorts[0]).group(),
		"ReturnPaths":   returnPath(sampleReturnPaths[0]).group(),
		"HostRedirects": sampleRedirect.group(),
		"SourceFilters": sampleFilter.group(),
	}
	damages := map[string]func(*nfChain){
		"priority": func(c *nfChain) { c.priority++ },
		"link":     func(c *nfChain) { c.links = []string{"other0"} },
		"hook": func(c *nfChain) {
			if c.hook == unix.NF_NETDEV_INGRESS {
				c.hook = unix.NF_NETDEV_EGRESS
			} else {
				c.hook = unix.NF_NETDEV_INGRESS
			}
		},
	}
	for _, name := range managerNames {
		t.Run(name, func(t *testing.T) {
			for property, damage := range damages {
				t.Run(property, func(t *testing.T) {
					if property == "hook" {
						newSampleManager(t, "SourceFilters") // ends the test if the kernel has no egress hook
					}
					m := newSampleManager(t, name)
					if err := m.ensure(&datapath.Done{}); err != nil {
						t.Fatal(err)
					}
					for i, c := range groups[name].chains {
						if len(c.links) == 0 {
							continue
						}
						damaged := groups[name]
						damaged.chains = slices.Clone(damaged.chains)
						damage(&damaged.chains[i])
						m.replaceChains(t, damaged)
						m.expectRepair(t, c)
						m.expectNothingToRepair(t)
					}
				})
			}
		})
	}
}

// replaceChains deletes the chains of a group and creates them anew, without comparing them.
func (m sampleManager) replaceChains(t *testing.T, g chainGroup) {
	t.Helper()
	var b nfBatch
	for _, c := range g.chains {
		b.drop(m.name, unix.NFT_MSG_DELCHAIN, c.name)
	}
	g.create(&b, m.name)
	if err := m.commitLocked(deadline(t.Context()), b); err != nil {
		t.Fatal(err)
	}
}

// expectRepair fails the test unless the manager notices a damaged chain, and attaches it as want says.
func (m sampleManager) expectRepair(t *testing.T, want nfChain) {
	t.Helper()
	if m.intact != nil {
		if intact, err := m.intact(); err != nil || intact {
			t.Errorf("Owned does not report the damage of %s; error: %v", want.name, err)
		}
	}
	if err := m.ensure(&datapath.Done{}); err != nil {
		t.Fatal(err)
	}
	got, _, err := m.chainLocked(deadline(t.Context()), want.name)
	if err != nil {
		t.Fatal(err)
	}
	if got.hook != want.hook || got.priority != want.priority || !slices.Equal(got.links, want.links) {
		t.Errorf("after the repair, the chain is %+v, want %+v", got, want)
	}
}
