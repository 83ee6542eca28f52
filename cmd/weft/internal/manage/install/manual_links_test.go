package install

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

const (
	manPage    = "share/man/man8/weft.8"
	bashScript = "share/bash-completion/completions/weft"
	zshScript  = "share/zsh/site-functions/_weft"
	fishScript = "share/fish/vendor_completions.d/weft.fish"
)

func bundleWith(t *testing.T, content string, names ...string) string {
	t.Helper()
	return writeFiles(t, t.TempDir(), content, append(names, "docs/install.md", "examples/lan.yaml")...)
}

func wantGone(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		if exists(filepath.Join(dir, name)) {
			t.Errorf("%s is left", name)
		}
	}
}

func TestManPagesAndCompletionFollowManual(t *testing.T) {
	const oldPage = "share/man/man8/weft-old.8"
	all := []string{manPage, bashScript, zshScript, fishScript}
	prefix := t.TempDir()
	m := ManualOf(filepath.Join(prefix, "bin/weft"))
	installManual(t, m, bundleWith(t, "old", manPage, oldPage))
	wantContent(t, prefix, "old", manPage, oldPage)

	bundle := bundleWith(t, "new", all...)
	installManual(t, m, bundle)
	wantContent(t, prefix, "new", all...)
	wantGone(t, prefix, oldPage)
	if installManual(t, m, bundle) {
		t.Error("the same links are installed again")
	}
	installManual(t, m, bundleWith(t, "a release without them"))
	wantGone(t, prefix, all...)

	installManual(t, m, bundle)
	must(t, steps.Runner{Out: io.Discard}.Run(t.Context(), m.Uninstall(t.Context())...))
	wantGone(t, prefix, all...)
	wantGone(t, prefix, "share/doc/weft")
}

func TestManualLeavesCompletionOfOthers(t *testing.T) {
	prefix := writeFiles(t, t.TempDir(), "mine", bashScript, zshScript+".mine")
	must(t, os.Symlink("_weft.mine", filepath.Join(prefix, zshScript)))
	m := ManualOf(filepath.Join(prefix, "bin/weft"))
	installManual(t, m, bundleWith(t, "new", bashScript, zshScript, fishScript))
	wantContent(t, prefix, "new", fishScript)
	must(t, steps.Runner{Out: io.Discard}.Run(t.Context(), m.Uninstall(t.Context())...))
	wantContent(t, prefix, "mine", bashScript, zshScript)
}

func TestManualWithoutPrefixLinksNothing(t *testing.T) {
	dir := t.TempDir()
	installManual(t, ManualOf(filepath.Join(dir, "build/weft")), bundleWith(t, "new", manPage))
	wantContent(t, dir, "new", "build/weft-manual/"+manPage)
	wantGone(t, dir, "share", "build/share")
}
