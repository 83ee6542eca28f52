package main

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

func TestInstallRefusesOnlyWithoutNftables(t *testing.T) {
	var warnings []string
	warn := func(line string) { warnings = append(warnings, line) }
	if err := checkNftables(nil, warn); err != nil {
		t.Errorf("a complete kernel: %v", err)
	}
	if checkNftables([]hostinfo.Feature{hostinfo.Nftables}, warn) == nil {
		t.Error("a kernel without nftables is accepted")
	}
	if err := checkNftables([]hostinfo.Feature{{Name: "ct"}, {Name: "fib"}}, warn); err != nil {
		t.Errorf("a kernel without two expressions: %v", err)
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0], "lacks ct and fib") {
		t.Errorf("warnings %q, want one about both expressions", warnings)
	}
}

func TestInstallAdvisesNoNewNetworkAfterBlockingFindings(t *testing.T) {
	for code, want := range map[health.Code]string{
		health.KernelLacks:    "",
		health.KernelUnfit:    "Fix the errors above before you create a network.",
		health.NetworkUnknown: "Next: sudo weft network restore",
	} {
		got, blocked := stepBeforeNetworks([]health.Finding{code.Of("", "")}, "sudo weft")
		if got != want || blocked != (want != "") {
			t.Errorf("%s: got %q, %t; want %q", code, got, blocked, want)
		}
	}
}
