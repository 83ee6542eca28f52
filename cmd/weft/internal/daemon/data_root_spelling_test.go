package daemon

import (
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
)

func TestDUIDKeepsTheKernelsSpellingOfTheDataRoot(t *testing.T) {
	const root = `/My\040Disk/a\011b\012c\134040/#Küche`
	mounts, err := mountinfo.GetMountsFromReader(strings.NewReader("30 22 8:1 "+root+" /state rw - ext4 /dev/sda1 rw\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := escapeAsMountinfo(mounts[0].Root); got != root {
		t.Errorf("got %q, want %q", got, root)
	}
}
