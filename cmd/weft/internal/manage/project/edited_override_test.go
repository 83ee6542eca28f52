package project

import (
	"strings"
	"testing"
)

func TestUndoKeepsTheUsersPartOfAnOverride(t *testing.T) {
	written := withHeader("networks:\n  default:\n    driver: weft\n    ipam:\n      config:\n      - subnet: 10.1.0.0/24\n      driver: weft\n")
	const port = "services:\n  db: {ports: ['5432:80']} # office\n"
	crlf := strings.NewReplacer("\n", "\r\n").Replace
	for _, c := range []struct{ text, want string }{
		{written + "\n", ""},
		{written + port, port},
		{port + written, port},
		{"\uFEFF" + crlf(written+port), "\uFEFF" + crlf(port)},
		{written + "  own:\n    driver: weft\n", "networks:\n  own:\n    driver: weft\n"},
		{written + "# note", "# note\nservices: {}\n"},
		{written + "  proxy:\n    external: true\n", "networks:\n  proxy:\n    external: true\n"},
		{strings.Replace(written, "10.1.", "10.2.", 1), "networks:\n  default:\n    ipam:\n      config:\n      - subnet: 10.2.0.0/24\n"},
		{
			header + "0\nnetworks:\n  lan:\n    driver: weft\n    driver_opts:\n      com.docker.network.advertise_addr_nmsgs: \"0\"\n      parent: eth1\n",
			"networks:\n  lan:\n    driver_opts:\n      parent: eth1\n",
		},
	} {
		if got, err := usersPart(c.text); err != nil || got != c.want {
			t.Errorf("%q: got %q, %v; want %q", c.text, got, err, c.want)
		}
	}
	if _, err := usersPart(strings.ReplaceAll(written+port, "\n", "\r")); err == nil {
		t.Error("a file whose lines end with CR was taken for its header")
	}
	if _, err := usersPart(header + "0\nnetworks: {default: {driver: weft}}\n"); err == nil {
		t.Error("a driver in braces was left without an error")
	}
}
