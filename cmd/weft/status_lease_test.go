package main

import (
	"strings"
	"testing"
)

func TestStatusPrintsLeaseBesideItsAddress(t *testing.T) {
	lab := newHomeLab()
	lab.addNetwork("backend", "172.16.181.1/24", "pihole") // Its name sorts before lan.
	p, socket := lab.serve(t)
	for _, width := range []int{80, 200} {
		_, out := runOnTerminal(t, p, width, "status", socket)
		_, rows, _ := strings.Cut(out, "\npihole ")
		lines := strings.SplitN(rows, "\n", 3)
		if len(lines) < 3 || strings.Contains(lines[0], "11h") || !strings.HasSuffix(strings.Join(strings.Fields(lines[1]), " "), "192.168.178.101 11h") {
			t.Errorf("%d columns: want pihole's lease only beside its second address:\n%s", width, out)
		}
	}
}
