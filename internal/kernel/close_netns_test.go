package kernel

import (
	"os"
	"testing"

	"github.com/weftnet/weft/internal/netnstest"
)

// TestSecondCloseLeavesOtherFilesOpen: new files get the numbers of the descriptors that the first Close has freed.
func TestSecondCloseLeavesOtherFilesOpen(t *testing.T) {
	netnstest.Enter(t)
	k, err := New(Config{Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	k.Close()
	files := make([]*os.File, 200)
	for i := range files {
		if files[i], err = os.Open(os.DevNull); err != nil {
			t.Fatal(err)
		}
	}
	k.Close()
	for _, f := range files {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}
}
