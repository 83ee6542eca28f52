package overlay

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// Saved versions and timestamps from the future count as the oldest, whether they came from other hosts or from this
// host. The other hosts stay, because this host's date may have been set back.
func TestSavedVersionsFromTheFutureCountAsTheOldest(t *testing.T) {
	b := newFakeHost(t)
	p := otherHost("10.44.0.0/16")
	p.Version = end
	timestamp := otherHost("10.44.0.0/16")
	timestamp.Host, timestamp.Endpoints = "they", []cluster.Endpoint{{MAC: mac(1), Timestamp: end}}
	value, err := json.Marshal([]cluster.Report{{Advertisement: p}, {Advertisement: timestamp}})
	if err != nil {
		t.Fatal(err)
	}
	for key, v := range map[string][]byte{advertisementsKey + "4242": value, advertisementsKey + "\x1b[31m": nil} {
		if err := b.boot.Set(t.Context(), key, v); err != nil {
			t.Fatal(err)
		}
	}
	b.start(JoinConfig{})
	n := testNetwork(4242)
	if err := b.c.Admit(t.Context(), &n); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(n, []record.Endpoint{{ID: "a", MAC: mac(7), Timestamp: end + 5}, {ID: "b", MAC: mac(8), Timestamp: 7}})
	until := cluster.Latest(time.Now())
	own := b.c.table.Own()
	if len(own) != 1 || own[0].Check(until) != nil || own[0].Endpoints[0].Timestamp != 1 || own[0].Endpoints[1].Timestamp != 7 {
		t.Errorf("this host says what nobody believes: %+v", own)
	}
	if c := b.c.Timestamp(); c > until {
		t.Errorf("timestamp %d", c)
	}
	if peers := b.c.Status().Peers; len(peers) != 2 {
		t.Errorf("peers: %+v", peers)
	}
}
