package remedy

import (
	"slices"
	"testing"
)

func TestCommandsEndWithTheirClause(t *testing.T) {
	for text, want := range map[string][]string{
		"docker restart web": {"docker restart web"},
		"weft network restore, if Docker has them; otherwise weft network forget unclaimed": {
			"weft network restore", "weft network forget unclaimed",
		},
		"weft install --docker-socket: docs/install.md":                                 {"weft install --docker-socket"},
		"run `weft policy set` again":                                                   {"weft policy set"},
		"type: weft network update shop -o 'allow=a, b; c'. Then wait.":                 {"weft network update shop -o 'allow=a, b; c'"},
		`cd '/srv/Ann'\''s, too' && weft migrate`:                                       {`cd '/srv/Ann'\''s, too' && weft migrate`},
		`printf '%s\n' 'allow a, b -> c' | weft policy set shop -`:                      {`printf '%s\n' 'allow a, b -> c' | weft policy set shop -`},
		"type: ip route add 10.8.0.0/24 via $(docker inspect -f '{{.IP}}' wg), or wait": {"ip route add 10.8.0.0/24 via $(docker inspect -f '{{.IP}}' wg)"},
		"nsenter -n -t $(docker inspect web) nft list ruleset":                          {"nsenter -n -t $(docker inspect web) nft list ruleset"},
		"docker start a\ndocker start b":                                                {"docker start a", "docker start b"},
		"no weft network has ufw rules, and weft sets none":                             nil,
	} {
		if got := Commands(text); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
