package overlay

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

func rulesOf(t *testing.T, text string) policy.Policy {
	t.Helper()
	p, err := policy.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// A new network keeps the policy of its options, unless one was set with `weft policy set`. It needs one if other hosts
// have one.
func TestAdmitKeepsOwnPolicyUnlessOneWasSet(t *testing.T) {
	const closed = "policy=closed\nallow web -> db\n"
	has := func(set uint64, text string) cluster.Advertisement {
		p := otherHost("10.44.0.0/16")
		p.Policy = cluster.Policy{Set: set, Text: text}
		return p
	}
	released := has(7, "policy=closed\n")
	released.Policy.Released = true
	for name, x := range map[string]struct {
		mine     string
		others   []cluster.Advertisement
		want     string
		err      string
		released bool
	}{
		"the same":    {mine: closed, others: []cluster.Advertisement{has(0, closed)}, want: closed},
		"the first":   {mine: closed, others: []cluster.Advertisement{has(0, "")}, want: closed},
		"another":     {mine: closed, others: []cluster.Advertisement{has(0, "policy=closed\n")}, want: closed},
		"forgotten":   {mine: "policy=open", others: []cluster.Advertisement{has(0, ""), has(0, closed)}, err: "VNI 4242: host there has it with a policy"},
		"none at all": {mine: "policy=open", others: []cluster.Advertisement{has(0, "")}, want: "policy=open\n"},
		"set since": {
			mine: "policy=open", others: []cluster.Advertisement{has(0, closed), has(7, "policy=closed\n"), has(5, closed)},
			want: "policy=closed\n",
		},
		"opened since": {
			mine: closed, others: []cluster.Advertisement{has(7, "")},
			want: "policy=open\n",
		},
		"set to this":             {mine: closed, others: []cluster.Advertisement{has(7, closed), has(0, "")}, want: closed},
		"in a swarm":              {mine: closed, others: []cluster.Advertisement{has(7, "")}, want: "policy=open\n"},
		"of tomorrow":             {mine: closed, others: []cluster.Advertisement{has(7, "policy=ajar\n")}, err: "this release cannot read"},
		"released since":          {mine: closed, others: []cluster.Advertisement{has(5, ""), released, has(7, "policy=closed\n")}, want: closed, released: true},
		"released, and forgotten": {mine: "policy=open", others: []cluster.Advertisement{released}, err: "has it with a policy"},
		"named":                   {mine: "policy=open", others: []cluster.Advertisement{has(5, closed), released}, want: closed},
		"nobody has it":           {mine: closed, want: closed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFakeHost(t)
				b.start(JoinConfig{Keys: [][]byte{make([]byte, cluster.KeyLen)}})
				b.run()
				b.waitFor("transport", func() bool { return len(b.transports) == 1 })
				b.mu.Lock()
				b.others = x.others
				b.mu.Unlock()
				n := testNetwork(4242)
				if name == "in a swarm" {
					n.ID = "n3rbq4trs8vhx1y0kgm2dpc5w"
				}
				if name == "named" {
					n.Options.PolicyName = "shop"
				}
				n.Options.Policy = rulesOf(t, x.mine)
				err := b.c.Admit(t.Context(), &n)
				switch {
				case x.err != "":
					if err == nil || !strings.Contains(err.Error(), x.err) || strings.Contains(err.Error(), "\n") {
						t.Errorf("error %v, want %q", err, x.err)
					}
				case err != nil || n.Options.Policy.String() != x.want:
					t.Errorf("error %v, policy\n%s", err, n.Options.Policy)
				}
				if err == nil && x.released != n.PolicyReleased || x.released && n.PolicySet != 7 {
					t.Errorf("released is %t, at %d", n.PolicyReleased, n.PolicySet)
				}
			})
		})
	}
}

// A host adopts a policy that was set on another host, and advertises it. The host's own address is in the group
// "host".
func TestPolicySetOnAnotherHostIsAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeHost(t)
		b.start(JoinConfig{Keys: [][]byte{make([]byte, cluster.KeyLen)}})
		b.run()
		n := testNetwork(4242)
		n.VNI, n.Port, n.MTU, n.Underlay, n.Host = 4242, 4793, 1450, b.under.Addr, record.Endpoint{ID: "host", MAC: datapath.MAC{2, 1}}
		b.c.Publish(n, []record.Endpoint{n.Host, {ID: "ep", MAC: datapath.MAC{2, 2}, Groups: []string{"web"}}})
		if p, _ := b.c.table.Advertisement(b.c.c.Host, 4242); len(p.Endpoints) != 2 || p.Endpoints[0].Groups[0] != "host" || p.Endpoints[1].Groups[0] != "web" {
			t.Errorf("advertised %v", p.Endpoints)
		}
		b.c.table.Heard("you", "there")
		p := otherHost("10.44.0.0/16")
		p.Policy = cluster.Policy{Set: uint64(time.Now().UnixNano()), Text: "policy=closed\n"}
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		b.waitFor("the policy of the other host", func() bool {
			mine, _ := b.c.table.Advertisement(b.c.c.Host, 4242)
			return mine.Policy == p.Policy
		})
		n.PolicySet = uint64(time.Now().Add(24 * time.Hour).UnixNano())
		b.c.Publish(n, nil)
		b.waitFor("a timestamp that the other hosts accept", func() bool {
			b.c.mu.Lock()
			defer b.c.mu.Unlock()
			return b.c.networks[4242].rec.PolicySet == p.Policy.Set
		})
		if err := checkPolicy(record.Network{Options: record.Options{Policy: policy.Policy{Allow: make([]policy.Rule, cluster.MostPolicy/8)}}}); err == nil {
			t.Error("a policy that no advertisement has room for is accepted")
		}
		everywhere := record.Options{Egress: record.EgressDriver, Publish: record.PublishAll, Policy: policy.Policy{Closed: true}}
		if err := checkPolicy(record.Network{Options: everywhere}); err == nil || !strings.Contains(err.Error(), "publish=host") {
			t.Errorf("with publish=all: %v", err)
		}
	})
}

func TestProvisionalPolicyReplacesNoOptionsOfOtherHosts(t *testing.T) {
	initialized := record.Network{PolicySet: record.ProvisionalPolicy, Options: record.Options{PolicyName: "shop"}}
	if policyOf(initialized).After(cluster.Policy{Text: "policy=closed\n"}) {
		t.Error("the open policy of a file on one host opens the others")
	}
}
