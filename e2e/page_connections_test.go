//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/browsertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// pageRows reads the page's table of connections, in the words of a row of `weft connections` without its time.
const pageRows = `[...document.querySelectorAll('#flows tbody tr')].filter(tr => tr.checkVisibility()).map(tr => {
	const lines = title => tr.querySelector('.' + title).innerText.split('\n');
	const [verdict, reason] = lines('Verdict');
	const count = lines('Attempts')[0].replace('already ', '');
	return [lines('From')[0], lines('To')[0], lines('Service')[0], count, verdict.replace('✕ ', ''), 'by', reason.replace(/^allow /, '')].join(' ');
}).join('\n')`

// The test opens the page in Chromium on the host, and compares its table with the one that the command prints.
func TestPageListsSameConnectionsAsCommand(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "another engine; in make test-all, see TestPageWorksInChromium")
	e := harness.NewEngine(t, nil)
	b := browsertest.Start(t, e.InNet("env").Args...)
	e.InstallPlugin(t, "engine.source="+e.Socket(), "METRICS=:9793")
	e.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "10.201.0.0/24",
		"-o", "policy=closed", "-o", "allow=* -> * tcp 80; * -> * udp 53", "shop")
	e.Run(t, "web", "--network", "shop")
	e.Run(t, "db", "--network", "shop")
	db := e.Address(t, "db", "shop")
	e.Dials(t, "web", db, "db")
	e.Dials(t, "db", e.Address(t, "web", "shop"), "web")
	out, _ := harness.Container{Engine: e, Name: "web"}.Probe("dial", "-timeout", "500ms", "tcp", db+":5432")
	if !strings.Contains(out, `"timeout"`) {
		t.Fatalf("the policy does not drop port 5432: %s", out)
	}
	weftSays(t, e, "explain web db:6379", "policy")

	token, err := os.ReadFile(filepath.Join(e.State(t), "page-token"))
	if err != nil {
		t.Fatal(err)
	}
	b.Resize(1500, 790)
	b.Navigate("http://127.0.0.1:9793/#token=" + strings.TrimSpace(string(token)))
	b.Wait("document.querySelector('#summary')?.innerText.includes('2 endpoints')")
	b.Click("#show-connections")
	b.Wait("document.querySelector('#flows td')?.checkVisibility()")
	waittest.For(t, "equal tables", func() error {
		command := connectionRows(t, e, "shop")
		page := slices.Sorted(strings.SplitSeq(b.Eval(pageRows), "\n"))
		both := fmt.Sprintf("the command has\n%s\nand the page\n%s", strings.Join(command, "\n"), strings.Join(page, "\n"))
		for _, want := range []string{"web db tcp 80 ", "db web tcp 80 ", "web db tcp 5432 ", "web db tcp 6379 ", "probe refused"} {
			if !strings.Contains(both, want) {
				return fmt.Errorf("no %q: %s", want, both)
			}
		}
		if !slices.Equal(command, page) {
			return errors.New(both)
		}
		return nil
	})
	b.Shot("connections")
	if len(b.ConsoleErrors) > 0 {
		t.Errorf("the console has %q", b.ConsoleErrors)
	}
}

// connectionRows returns the sorted rows of `weft connections`, without the column LAST.
func connectionRows(t *testing.T, e *harness.Engine, network string) (rows []string) {
	t.Helper()
	columnGap := regexp.MustCompile(` {2,}`)
	for line := range strings.Lines(weftSays(t, e, "connections "+network, "VERDICT\n")) {
		if cells := columnGap.Split(strings.TrimSpace(line), -1); len(cells) == len(connections.Header) {
			last := slices.Index(connections.Header, "LAST")
			rows = append(rows, strings.Join(slices.Delete(cells, last, last+1), " "))
		}
	}
	slices.Sort(rows)
	return rows
}
