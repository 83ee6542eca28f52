package main

import (
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// statusOf returns the status of a running plugin.
func statusOf(tb testing.TB, p *servetest.Plugin) hoststatus.Host {
	tb.Helper()
	return servetest.Status[hoststatus.Host](tb, p)
}
