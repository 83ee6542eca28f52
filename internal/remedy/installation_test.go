package remedy

import "testing"

func TestAdviceSuitsTheInstallation(t *testing.T) {
	var (
		weft    = Installation{Plugin: "weft:latest"}
		lab     = Installation{Plugin: "lab:latest", Instance: "lab"}
		swarm   = Installation{Plugin: "weft-swarm:latest", Instance: "global"}
		service = Installation{Service: true}
	)
	const restart = " (then systemctl restart weft)"
	for _, c := range []struct {
		in         Installation
		text, want string
	}{
		{Installation{}, "run weft install --docker-socket --swarm", "run weft install --docker-socket --swarm"},
		{weft, "run weft install --docker-socket --swarm on each node", "run weft install --docker-socket on each node"},
		{weft, "type weft set A=1; weft network restore", "type weft set A=1; weft network restore"},
		{swarm, "run weft install --docker-socket, but", "run weft install --docker-socket --swarm, but"},
		{swarm, "type weft install.", "type weft install --plugin weft-swarm."},
		{lab, "weft install --docker-socket --swarm: docs", "weft install --docker-socket --plugin lab: docs"},
		{lab, "weft install --swarm", "weft install --swarm"},
		{lab, "weft set POOLS=10.0.0.0/8:24,fd00::/48:64, or", "weft set POOLS=10.0.0.0/8:24,fd00::/48:64 --plugin lab, or"},
		{lab, "(`weft set engine.source=` removes it)", "(`weft set engine.source= --plugin lab` removes it)"},
		{lab, "weft set 'engine.source=/a b' now", "weft set 'engine.source=/a b' --plugin lab now"},
		{lab, "weft set --restart --plugin other", "weft set --restart --plugin other"},
		{lab, "`weft-plugin/weft install` from the newer bundle", "`weft-plugin/weft install --plugin lab` from the newer bundle"},
		{lab, "weft cluster new-id, then weft set --restart", "weft cluster new-id --instance lab, then weft set --restart --plugin lab"},
		{lab, "weft network forget 1a && weft logs; see `weft status`", "weft network forget 1a --instance lab && weft logs --instance lab; see `weft status`"},
		{lab, `printf '%s\n' 'a | b' | weft policy set 1a -`, `printf '%s\n' 'a | b' | weft policy set 1a - --instance lab`},
		{lab, "here: weft cluster join TOKEN; see", "here: weft cluster join TOKEN --plugin lab; see"},
		{service, "then: weft cluster join --again", "then: weft cluster join --again"},
		{Installation{Instance: "lab"}, "then: weft cluster join --again", "then: weft cluster join --again --instance lab"},
		{service, "here: weft cluster join TOKEN", "here: add the token's line to /etc/default/weft" + restart},
		{lab, `cd '/it'\''s my weft set dir' && docker compose up`, `cd '/it'\''s my weft set dir' && docker compose up`},
		{lab, "weft sets none, and weft installs nothing", "weft sets none, and weft installs nothing"},
		{service, "type sudo weft set --restart", "type sudo systemctl restart weft"},
		{service, "there: docker plugin enable weft", "there: systemctl start weft"},
		{service, "off; run: weft set HISTORY=720h", "off; set HISTORY=720h in /etc/default/weft" + restart},
		{service, "choose with `weft set METRICS=:1`.", "choose with METRICS=:1 in /etc/default/weft" + restart + "."},
		{service, "run weft install --docker-socket, but", "use the managed plugin (the service cannot get Docker's socket), but"},
		{service, "run `weft-plugin/weft install` from the newer bundle", "install the newer package" + restart},
		{service, "type weft install; or", "follow the steps for the service (docs/install.md, As a systemd service); or"},
	} {
		if got := c.in.Adapt(c.text); got != c.want {
			t.Errorf("%+v:\n got %s\nwant %s", c.in, got, c.want)
		}
		if got := c.in.Adapt(c.want); got != c.want {
			t.Errorf("%+v: adapted again, %q becomes %q", c.in, c.want, got)
		}
	}
}
