package overlay

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

func TestSavedPolicyIsAdvertisedUntilItIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeHost(t)
		b.start(JoinConfig{Keys: [][]byte{make([]byte, cluster.KeyLen)}})
		b.run()
		b.waitFor("transport", func() bool { return len(b.transports) == 1 })
		n := record.Network{ID: "n3rbq4trs8vhx1y0kgm2dpc5w", PolicySet: 7}
		n.Options.Policy = rulesOf(t, "policy=closed")
		b.c.PublishSavedPolicies([]record.Network{n})
		own := b.c.table.Own()
		if len(own) != 1 || own[0].Policy != policyOf(n) || own[0].Check(cluster.Latest(time.Now())) != nil {
			t.Fatalf("advertised: %+v", own)
		}
		b.c.PublishSavedPolicies(nil)
		if own := b.c.table.Own(); len(own) != 1 || !own[0].Gone {
			t.Errorf("advertised after the withdrawal: %+v", own)
		}
	})
}
