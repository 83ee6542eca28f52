package install

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestManualSkipsReadOnlyLinkDirectory(t *testing.T) {
	prefix := t.TempDir()
	man := filepath.Join(prefix, "share/man")
	must(t, os.MkdirAll(man, 0o755))
	m := ManualOf(filepath.Join(prefix, "bin/weft"))
	bundle := bundleWith(t, "new", manPage, bashScript)
	netnstest.New(t).PrivateMounts(func() error {
		if err := syscall.Mount("tmpfs", man, "tmpfs", syscall.MS_RDONLY, ""); err != nil {
			return err
		}
		list, err := m.Install(t.Context(), bundle)
		if err != nil {
			return err
		}
		return steps.Runner{Out: io.Discard}.Run(t.Context(), list...)
	})
	wantContent(t, prefix, "new", bashScript)
	wantGone(t, prefix, manPage)
}
