package netdev

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mdlayher/netlink"
)

// Replacing a chain that is intact would disturb traffic at each upgrade, or at each repair.
//
// testdata/e2dd924e has the netlink messages with which release 1.2.0 creates the sample objects, recorded in its
// commitLocked. Replaying them needs neither an engine nor a compiler, so the test also runs under old kernels. If a
// manager's rules and tag change, its chains must be replaced, and this test has to expect that.
func TestRepairLeavesChainsOfRelease120Unchanged(t *testing.T) {
	for _, name := range managerNames {
		t.Run(name, func(t *testing.T) {
			m := newSampleManager(t, name)
			recorded := readMessages(t, filepath.Join("testdata", "e2dd924e", name+".txt"))
			if err := m.commitLocked(deadline(t.Context()), recorded); err != nil {
				t.Fatal(err)
			}
			m.expectNothingToRepair(t)
		})
	}
}

// readMessages reads a file that has one netlink message in each line: its type, flags and data, in hexadecimal.
func readMessages(t *testing.T, path string) (b nfBatch) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var m netlink.Message
		if _, err := fmt.Sscanf(line, "%x %x %x", &m.Header.Type, &m.Header.Flags, &m.Data); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		b.msgs = append(b.msgs, m)
	}
	return b
}
