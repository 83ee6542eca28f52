package migrate

import (
	"fmt"
	"strings"
	"testing"
)

func TestJournalRestoresWhatAKilledRunKnew(t *testing.T) {
	enterProject(t, texts{".weft-migrate-shop.json": `{"running":["db-1"],"probes":[
		{"replica":"db-1","healthy":true},{"replica":"db-1","name":"web"},{"replica":"db-1","port":"[::1]:80"},
		{"replica":"db-1","port":"[::1]:81"},{"replica":"gone-1"}],
		"mounts":{"db-1":[{"Type":"volume","Name":"abc","Destination":"/data"}]}}`})
	p := Plan{files: projectFiles{base: []string{"compose.yaml"}}, config: mustConfig(t, "{name: shop, services: {db: {}, idle: {}}}")}
	add := func(service, text string) {
		c := mustContainer(t, text)
		c.Service = service
		c.Config.Labels = texts{labelPrefix + "project": "shop", labelPrefix + "service": service, labelPrefix + "container-number": "1"}
		p.containers = append(p.containers, c)
	}
	add("db", "{Name: 0123_db, Created: '2020-01-02T00:00:00Z', State: {Status: created}}")
	add("db", `{Name: db, Created: '2020-01-01T00:00:00Z', State: {Status: exited}, Mounts: [{Name: abc}],
		HostConfig: {PortBindings: {80/tcp: [{HostIp: '::1', HostPort: '80'}]}}}`)
	add("idle", "{Name: idle, Created: '2020-01-02T00:00:00Z', State: {Status: created}}")
	if err := p.readJournal(); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(replicas(p.running()), p.unfinished); got != "map[db:1] [0123_db]" {
		t.Errorf("running services and duplicates: %s", got)
	}
	if probes := p.resumedProbes(); len(probes) != 2 || !probes[0].Healthy || probes[1].Port.Port() != 80 {
		t.Errorf("probes without root: %+v", probes)
	}
	p.containers[0].Mounts = nil
	if err := p.readJournal(); err == nil || !strings.Contains(err.Error(), "still in the volume abc") {
		t.Errorf("without the volume: %v", err)
	}
}

func TestPredecessorOfStartedContainerIsTheDuplicate(t *testing.T) {
	older := mustContainer(t, "{Name: 0123_db, Created: '2020-01-01T00:00:00Z', State: {Status: created}}")
	newer := mustContainer(t, "{Name: db, Created: '2020-01-02T00:00:00Z', State: {Status: running, Running: true}}")
	if !isDuplicateOf(older, newer) || isDuplicateOf(newer, older) {
		t.Error("want only the older container removed")
	}
}

func TestSecondRunIsLockedOut(t *testing.T) {
	enterProject(t, nil)
	first := Plan{files: projectFiles{base: []string{"compose.yaml"}}}
	second := first
	if err := first.lock(); err != nil {
		t.Fatal(err)
	}
	if err := second.lock(); err == nil {
		t.Error("two runs have the lock")
	}
	first.Close()
	if err := second.lock(); err != nil {
		t.Fatal(err)
	}
	second.Close()
}
