package hostinfo

import (
	"os"
	"testing"
	"testing/fstest"
)

func TestUFWEnabledReadsItsConfiguration(t *testing.T) {
	for text, want := range map[string]bool{"# comment\nENABLED=yes\n": true, "ENABLED=no\n": false, "#ENABLED=yes\n": false} {
		root := t.TempDir()
		if err := os.CopyFS(root, fstest.MapFS{"etc/ufw/ufw.conf": {Data: []byte(text)}}); err != nil {
			t.Fatal(err)
		}
		if got := UFWEnabled(root); got != want {
			t.Errorf("%q: got %t", text, got)
		}
	}
}
