package project

import (
	"fmt"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestServiceWaitsForHealthChecksAlsoThroughThoseThatDoNotRun(t *testing.T) {
	for _, c := range []struct {
		dbHealth  string
		jobRuns   bool
		appAwaits string
	}{
		{"healthy", false, "[id-db-1]"},
		{"healthy", true, "[]"},
		{"unhealthy", false, "[]"},
	} {
		p := livePlan(t, `
services:
  db: {}
  job: {depends_on: {db: {condition: service_healthy}}}
  app: {depends_on: {job: {condition: service_completed_successfully}}}
  vpn: {network_mode: "service:app"}
`, nil)
		db, job, app, vpn := replicaAt(t, "db", 1, ""), replicaAt(t, "job", 1, ""), replicaAt(t, "app", 1, ""), replicaAt(t, "vpn", 1, "")
		db.State.Running, db.State.Health.Status, job.State.Running = true, c.dbHealth, c.jobRuns
		p.containers = []engine.Container{db, job, app, vpn}
		if got := fmt.Sprint(p.orderOf(app).Awaits); got != c.appAwaits {
			t.Errorf("%+v: app waits for %s", c, got)
		}
		for want, k := range p.containers {
			if got := p.orderOf(k).Stage; got != want {
				t.Errorf("%s has the stage %d, want %d", k.Name, got, want)
			}
		}
	}
}

func TestEndpointGetsTheSettingsOfItsService(t *testing.T) {
	s := mustConfig(t, `services: {web: {networks: {lan: {
  ipv4_address: 10.0.0.9, aliases: [www], gw_priority: 3, interface_name: lan0, driver_opts: {group: front}}}}}`).Services["web"]
	present := engine.Endpoint{
		Aliases: []string{"shop-web-1"}, IPAMConfig: engine.FixedAddresses{IPv6Address: "fd00::9"},
		DriverOpts: texts{"allowed_addresses": "10.0.0.66", "com.docker.network.endpoint.sysctls": "a=1"},
	}
	e := s.endpoint("lan", replicaAt(t, "web", 1, ""), present)
	const want = "{10.0.0.9  []} [shop-web-1 www web] 3 " +
		"map[com.docker.network.endpoint.ifname:lan0 com.docker.network.endpoint.sysctls:a=1 group:front]"
	if got := fmt.Sprint(e.IPAMConfig, e.Aliases, e.GwPriority, e.DriverOpts); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
