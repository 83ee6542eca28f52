package layout

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestWrapSuitsEachKindOfLine(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"sentence": {
			"Opens: every device of the LAN can then reach the port 5432 of shop-db-1\n",
			"Opens: every device of the LAN can\n    then reach the port 5432 of\n    shop-db-1\n",
		},
		"long command": {
			"  do: type weft network update monitoring_default -o dns=true, or wait.\n",
			"  do: type\n      weft network update monitoring_default -o dns=true\n      or wait.\n",
		},
		"long command in backquotes": {
			"run `weft address release --pool 10.0.0.0/24 10.0.0.5`; it is free",
			"run\n    weft address release --pool 10.0.0.0/24 10.0.0.5\n    it is free",
		},
		"command that fits with less indentation": {
			"  do: first type docker restart nextcloud-database-1-2.",
			"  do: first type\n   docker restart nextcloud-database-1-2",
		},
		"short command before more words": {
			"Do: docker start web, or look for a VPN with that subnet",
			"Do: docker start web\n    or look for a VPN with that subnet",
		},
		"command with a substitution": {
			"type as root: ip route add 10.8.0.0/24 via $(docker inspect -f '{{.IP}}' wg)",
			"type as root:\n    ip route add 10.8.0.0/24 via $(docker inspect -f '{{.IP}}' wg)",
		},
		"pipeline": {
			`do: printf '%s\n' 'policy=closed' 'allow a -> b' | weft policy set shop -`,
			"do:\n    " + `printf '%s\n' 'policy=closed' 'allow a -> b' | weft policy set shop -`,
		},
		"row": {
			"STOP  host  the firewall drops the packet in its chain FORWARD",
			"STOP  host  the firewall drops the\n            packet in its chain FORWARD",
		},
		"flag": {
			"      --dry-run   show the commands, and change nothing",
			"      --dry-run   show the commands,\n                  and change nothing",
		},
		"sentence below a warning": {
			"    They lack the comments, which a formatter removed.",
			"    They lack the comments,\n        which a formatter removed.",
		},
		"prompt": {
			"May the plugin have the socket of Docker? [y/N] ",
			"May the plugin have the socket of\n    Docker? [y/N] ",
		},
	} {
		if diff := cmp.Diff(c.want, Wrap(c.text, 40)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestWrapLeavesLinesThatPeopleCopy(t *testing.T) {
	const text = `# Afterwards, repeat what the network had before this change.
networks:
  lan:
    # Compose 2.0 to 5.5.0 drops the address options of this network.
    driver_opts:
      allow: |
        web, api, worker -> db tcp 5432, 6379, 11211
    +     driver: weft:latest # weft migrate; was: bridge
+ cp -a /var/lib/docker/plugins/1234/rootfs /var/tmp/rootfs
`
	if diff := cmp.Diff(text, Wrap(text, 20)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestRefillJoinsOnlyParagraphsThatAreTooWide(t *testing.T) {
	const text = "one two three four five\nsix seven\n\neight\nnine"
	for width, want := range map[int]string{0: text, 23: text, 20: "one two three four\nfive six seven\n\neight\nnine"} {
		if got := Refill(text, width); got != want {
			t.Errorf("%d columns: got %q, want %q", width, got, want)
		}
	}
}

// Names and errors come from other hosts and programs, so any text may arrive.
func TestWrapKeepsOddText(t *testing.T) {
	for _, text := range []string{"      ", "a   b  c   ", "  a  ", "x ' y ` z", "type docker rm a\\", "ä ö  ü, ß"} {
		for width := 1; width < 12; width++ {
			if got := Wrap(text, width); strings.Join(strings.Fields(got), " ") != strings.Join(strings.Fields(text), " ") {
				t.Errorf("%q at %d columns became %q", text, width, got)
			}
		}
	}
}
