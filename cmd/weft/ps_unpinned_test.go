package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
)

// engineWithLANContainers has one container for each reason to advise a pin or not.
func engineWithLANContainers(version string) http.Handler {
	const service = `"com.docker.compose.oneoff":"False","com.docker.compose.project":"shop","com.docker.compose.service":`
	const ipv4, ipv6 = `"IPAddress":"192.0.2.9"`, `"GlobalIPv6Address":"2001:db8::9"`
	replies := map[string]string{"/version": `{"Version":"` + version + `"}`}
	replies["/networks"] = `[{"Id":"lan","Scope":"local"}, {"Id":"br0","Scope":"local","Options":{"bridge":"br0"}},
		{"Id":"own","Scope":"local"}, {"Id":"parentless","Scope":"local"}, {"Id":"swarm","Scope":"swarm"},
		{"Id":"builtin","Scope":"local","IPAM":{"Driver":"default"}}]`
	var list []string
	for _, c := range []struct{ name, network, endpoint, labels, hostConfig string }{
		{name: "web", network: "lan", endpoint: ipv4},
		{name: "vm", network: "br0", endpoint: ipv4 + `,"IPAMConfig":{}`},
		{name: "sensor", network: "lan", endpoint: ipv6},
		{name: "shop-db-1", network: "lan", endpoint: ipv4, labels: service + `"db"`},
		{name: "shop-app-1", network: "lan", endpoint: ipv4, labels: service + `"app"`},
		{name: "shop-app-2", network: "lan", endpoint: ipv4, labels: service + `"app"`},
		{name: "pinned", network: "lan", endpoint: ipv4 + "," + ipv6 + `,"IPAMConfig":{"IPv4Address":"192.0.2.9"}`},
		{name: "job", network: "lan", endpoint: ipv4, hostConfig: `"AutoRemove":true`},
		{name: "task", network: "swarm", endpoint: ipv4},
		{name: "docker-ipam", network: "builtin", endpoint: ipv4},
		{name: "bridged", network: "own", endpoint: ipv4},
		{name: "isolated", network: "parentless", endpoint: ipv4},
	} {
		list = append(list, fmt.Sprintf(`{"Id":%q,"Names":["/%[1]s"],"State":"running","Labels":{%s},
			"NetworkSettings":{"Networks":{%[3]q:{"NetworkID":%[3]q,%s}}}}`, c.name, c.labels, c.network, c.endpoint))
		replies["/containers/"+c.name+"/json"] = fmt.Sprintf(`{"HostConfig":{%s}}`, c.hostConfig)
	}
	replies["/containers/json"] = "[" + strings.Join(list, ",") + "]"
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprint(w, replies[r.URL.Path]) })
}

func TestPsAdvisesPinsOnStandardErrorBeforeDocker29(t *testing.T) {
	onCard := map[string]string{"parent": "eth0"}
	networks := []status.Network{
		{ID: "lan", Mode: "macvlan", Options: onCard},
		{ID: "swarm", Mode: "macvlan", Options: onCard},
		{ID: "builtin", Mode: "macvlan", Options: onCard},
		{ID: "br0", Mode: "bridge"},
		{ID: "own", Mode: "bridge"},
		{ID: "parentless", Mode: "macvlan"},
	}
	const names = "sensor shop-db-1 vm web\n"
	for version, want := range map[string]string{"20.10.24+dfsg1": names, "28.5.2": names, "29.0.0": ""} {
		p := programWithEngine(t, engineWithLANContainers(version))
		var out, errs strings.Builder
		p.out, p.err = &out, &errs
		client, err := p.dockerClient()
		if err != nil {
			t.Fatal(err)
		}
		p.notePins(t.Context(), client, networks)
		if _, got, _ := strings.Cut(errs.String(), "weft address pin "); got != want || out.Len() > 0 {
			t.Errorf("Docker %s: output %q and note %q, want only a note with %q", version, &out, &errs, want)
		}
	}
}
