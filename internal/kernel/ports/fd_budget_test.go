package ports

import "testing"

func TestFilesAreSharedOut(t *testing.T) {
	f := newFiles()
	if kept := f.limit - f.mostHeld - f.mostPassed; kept < min(f.limit/4, 1024) {
		t.Errorf("of %d files %d are kept for the plugin's own", f.limit, kept)
	}
	if f.mostPassedOfOnePort > f.mostPassed/4 || f.mostPassedOfOnePort < tcpFiles {
		t.Errorf("one port may have %d of %d", f.mostPassedOfOnePort, f.mostPassed)
	}
}
