//go:build e2e

package daemon

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/overlay"
)

// hostStatus has the fields of `weft status --json` that the tests of this package read.
type hostStatus struct {
	status.Status
	Commit       string            `json:"commit"`
	Pools        []poolstatus.Pool `json:"pools"`
	Cluster      overlay.Status    `json:"cluster"`
	RefusedTotal map[string]uint64 `json:"refused_total"`
}

// statusOf returns the status of a running plugin.
func statusOf(tb testing.TB, p *servetest.Plugin) hostStatus {
	tb.Helper()
	return servetest.Status[hostStatus](tb, p)
}

// statusWarnings returns the warnings and errors that `weft status` prints, and the kernel objects without a record.
func statusWarnings(tb testing.TB, p *servetest.Plugin) []string {
	tb.Helper()
	warnings := statusOf(tb, p).Unclaimed
	code, out, errs := p.Weft(tb, "status")
	if code != 0 {
		warnings = append(warnings, "weft status failed: "+errs)
	}
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "! ") {
			warnings = append(warnings, line)
		}
	}
	return warnings
}
