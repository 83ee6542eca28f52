package daemon

import (
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/internal/store"
)

func TestOnlyClusterThatRanWithoutPasswordMayGoOn(t *testing.T) {
	for peer, wantNew := range map[string]bool{
		`{"addr":"192.0.2.2:7947","name":"host2"}`:                          false,
		`{"addr":"192.0.2.2:7947","name":"host2","key":"0123456789abcdef"}`: true,
	} {
		records, err := store.Open(filepath.Join(t.TempDir(), "weft.db"), store.Options{NoSync: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = records.Close() })
		if err := records.Set(t.Context(), "peer/2", []byte(peer)); err != nil {
			t.Fatal(err)
		}
		if isNew, err := isNewOpenCluster(t.Context(), Settings{peers: "host2"}, records); err != nil || isNew != wantNew {
			t.Errorf("with the saved peer %s: new is %t, %v", peer, isNew, err)
		}
	}
}
