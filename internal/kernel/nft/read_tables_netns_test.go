package nft

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestReadRenewsDeadlineForEachChainAndSet(t *testing.T) {
	f, ns := newFirewall(t)
	mustAdd(t, f, sample()...)
	ns.Exec("nft", "add table inet other") // advance the generation, or the read would be skipped
	f.mu.Lock()
	defer f.mu.Unlock()
	deadlines := 0
	_, err := f.loadLocked(func() time.Time {
		deadlines++
		return deadline(t.Context())
	})
	if want := len(f.rs.Select(f.installed).Chains) + len(f.rs.Sets); err != nil || deadlines < want {
		t.Errorf("%d deadlines, want at least %d: %v", deadlines, want, err)
	}
}

func TestListingOfFlowsEndsAtItsDeadline(t *testing.T) {
	f, _ := newFirewall(t)
	mustAdd(t, f, policedA)
	flows := f.rs.Sets[slices.IndexFunc(f.rs.Sets, ruleset.Set.RecordsFlows)].NFT()
	for i := range uint64(50000) {
		key := binary.BigEndian.AppendUint64(nil, i)
		if err := f.conn.SetAddElements(flows, []nftables.SetElement{{Key: append(key, make([]byte, 8)...), Timeout: time.Hour}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.flushLocked(time.Now().Add(waittest.Timeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := f.flowsLocked(time.Now().Add(time.Millisecond)); err == nil {
		t.Error("the listing has gone on after its deadline")
	}
}
