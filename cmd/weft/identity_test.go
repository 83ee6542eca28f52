package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/input/inputtest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

func TestIdentityAdoptNeedsConfirmationAndIntactFile(t *testing.T) {
	t.Parallel()
	const id = "000427475904f5058abeb707fe757a970c70"
	const saved = `{"duid":"` + id + `","clients":{"db":[{"origin":"dhcp=eth0:2","space":"dhcp=eth0","addresses":["10.0.0.5"]}]}}`
	socket := awaitAdminSocket(t, servetest.StartIn(t, netnstest.New(t), t.TempDir()))
	file := filepath.Join(t.TempDir(), "identity")
	run := func(wantCode int, wantText string, args ...string) string {
		t.Helper()
		code, out, errs := weft(t, append(args, "--socket", socket)...)
		if code != wantCode || !strings.Contains(out+errs, wantText) {
			t.Errorf("%q: exit %d, want %d with %q: %s%s", args, code, wantCode, wantText, out, errs)
		}
		return out
	}
	adopt := func(wantCode int, wantText, content string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		run(wantCode, wantText, "identity", "adopt", file, "--yes")
	}
	own := run(0, "0004", "identity")
	run(1, "switch the old host off", "identity", "adopt", id)
	run(2, "36 hexadecimal digits", "identity", "adopt", id[2:], "--yes")
	adopt(1, "not a DUID", "")
	adopt(1, "not a DUID", "{}")
	adopt(1, "unchanged output", saved[:60])
	adopt(1, "needs an origin", strings.ReplaceAll(saved, "dhcp=", ""))
	image := filepath.Join(t.TempDir(), "disk.img")
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, 1<<30)); err != nil {
		t.Fatal(err)
	}
	run(1, "disk.img: larger than 4 MiB", "identity", "adopt", image, "--yes")
	run(1, "/dev/zero: larger than 4 MiB", "identity", "adopt", "/dev/zero", "--yes")
	run(0, own, "identity")

	for _, text := range []string{id, saved} {
		for _, content := range inputtest.Files(text + "\n") {
			adopt(0, id, string(content))
		}
	}
	if got := strings.Join(strings.Fields(run(0, id, "identity", "--json")), ""); got != saved {
		t.Errorf("the identity is %s, want %s", got, saved)
	}
	run(0, "keeps", "identity", "keep")
	run(0, "", "cluster", "new-id")
	adopt(1, "systemctl restart weft", saved)
}
