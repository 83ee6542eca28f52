package main

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestMetricsSettingYieldsURLs(t *testing.T) {
	const token = "The page asks for the token in /p/propagated-mount/page-token\n"
	const localToken = "To show connections, the page asks for the token in /p/propagated-mount/page-token\n"
	plugin := &engine.Managed{Dir: "/p"}
	for value, want := range map[string]string{
		":9793":            "only:\n  http://127.0.0.1:9793\n  http://127.0.0.1:9793/metrics\n" + localToken,
		" 9793 ":           "http://127.0.0.1:9793/metrics\n" + localToken,
		"0.0.0.0:793":      "http://localhost:793/metrics\n" + token,
		"[2001:db8::1]:80": "http://[2001:db8::1]:80/metrics\n" + token,
	} {
		if got := metricsURLs(value, plugin); !strings.HasSuffix(got, want) {
			t.Errorf("METRICS=%s: %q, want %q at its end", value, got, want)
		}
	}
	for _, off := range []string{"", "off", "0"} {
		if got := metricsURLs(off, plugin); got != "" {
			t.Errorf("METRICS=%s: %q", off, got)
		}
	}
}

func TestHostBindingSettingNamesItsNetworks(t *testing.T) {
	if got := hostBindingNote("127.0.0.1"); !strings.Contains(got, "only new networks") {
		t.Errorf("HOST_BINDING=127.0.0.1: %q", got)
	}
	if got := hostBindingNote(""); got != "" {
		t.Errorf("HOST_BINDING=: %q", got)
	}
}
