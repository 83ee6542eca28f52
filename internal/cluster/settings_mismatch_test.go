package cluster

import (
	"fmt"
	"strings"
	"testing"
)

func TestDifferentAddressSpacesAreReportedAsConflict(t *testing.T) {
	for _, c := range []struct {
		own, others Space
		want        string // the expected conflict, or "" for none
	}{
		{"blue/x", "blue/x", ""},
		{"/", "/", ""},
		{"/red", "s..tenant-red/x", "with --ipam-opt space=s, and this host without"},
		{"blue/x", "", ""},
		{"", "blue/x", ""},
		{"/", "blue/x", "host host-1 has VNI 1 with --ipam-opt space=blue, and this host without --ipam-opt space: both"},
		{"blue/x", "/", "host host-1 has VNI 1 without --ipam-opt space, and this host with --ipam-opt space=blue: both"},
		{"bleu/y", "blue/x", "host host-1 has VNI 1 with --ipam-opt space=blue, and this host with --ipam-opt space=bleu: both"},
		{"blue/y", "blue/x", "host host-1 has VNI 1 with another space blue than this host, as each has created its own: both"},
	} {
		table := tableAt("a", newClock())
		mine, p := advertise(0, 1), advertise(1, 1)
		mine.Spaces, p.Spaces, p.Version = []Space{c.own}, []Space{c.others}, 1
		table.Set(mine)
		table.Heard("b", "host-1")
		merge(t, table, p, 0)
		got := strings.Trim(fmt.Sprint(table.View(1).Conflicts), "[]")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s and %s: %q, want %q", c.own, c.others, got, c.want)
		}
		table.Unreachable("b")
		if got := table.View(1).Conflicts; len(got) > 0 {
			t.Errorf("%s and %s, which is unreachable: %q", c.own, c.others, got)
		}
	}
}

// An address space must have a printable name and belong to a subnet.
func TestCheckRejectsInvalidAddressSpaces(t *testing.T) {
	for _, list := range [][]Space{{"blue"}, {"bl ue/x"}, {"blue/\x1b[2J"}, {"blue/x/y"}, {Space(strings.Repeat("x", 65) + "/")}, {"blue/x", "blue/x"}} {
		p := advertise(1, 1)
		p.Spaces = list
		if err := p.Check(1); err == nil {
			t.Errorf("%q is taken for the space of 10.0.0.0/16", list)
		}
	}
}

func TestHostsOfDifferentTenantsGetNoTunnel(t *testing.T) {
	for others, want := range map[Space]string{
		"/red":             "",
		"/blue":            "tenant blue, and here red",
		"s..tenant-blue/x": "tenant blue, and here red",
		"/":                "tenant (none), and here red",
	} {
		table := tableAt("a", newClock())
		mine, p := advertise(0, 1), advertise(1, 1)
		mine.Spaces, p.Spaces, p.Version = []Space{"/red"}, []Space{others}, 1
		table.Set(mine)
		table.Heard("b", "host-1")
		if _, err := table.Merge(Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		v := table.View(1)
		if (len(v.VTEPs) > 0) != (want == "") || !strings.Contains(fmt.Sprint(v.Conflicts), want) {
			t.Errorf("%s: tunnels to %v, conflicts %v; want %q", others, v.VTEPs, v.Conflicts, want)
		}
	}
}

func TestRemedyForDifferentEncryptionKeepsIt(t *testing.T) {
	table := tableAt("a", newClock())
	mine, plain := advertise(0, 1), advertise(1, 1)
	mine.Encryption.Key[0], plain.Version = 1, 1
	table.Set(mine)
	table.Heard("b", "host-1")
	if _, err := table.Merge(Report{Advertisement: plain}); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(table.View(1).Conflicts); !strings.Contains(got, "again on the host that does not encrypt it") {
		t.Errorf("the conflicts are %s", got)
	}
}
