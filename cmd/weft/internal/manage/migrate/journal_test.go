package migrate

import (
	"fmt"
	"testing"
)

func TestJournalRestoresWhatAKilledRunKnew(t *testing.T) {
	enterProject(t, texts{".weft-migrate-shop.json": `{"running":["db-1"],"probes":[
		{"replica":"db-1","healthy":true},{"replica":"db-1","name":"web"},{"replica":"db-1","port":"[::1]:80"},{"replica":"gone-1"}]}`})
	p := Plan{files: layout{base: []string{"compose.yaml"}}, config: mustConfig(t, "{name: shop, services: {db: {}, idle: {}}}")}
	add := func(service, text string) {
		c := mustContainer(t, text)
		c.Config.Labels = texts{labelPrefix + "project": "shop", labelPrefix + "service": service, labelPrefix + "container-number": "1"}
		p.containers = append(p.containers, c)
	}
	add("db", "{Name: 0123_db, Created: '2020-01-02T00:00:00Z', State: {Status: created}}")
	add("db", "{Name: db, Created: '2020-01-01T00:00:00Z', State: {Status: exited}}")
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
}

func TestSecondRunIsKeptOut(t *testing.T) {
	enterProject(t, nil)
	p := Plan{files: layout{base: []string{"compose.yaml"}}}
	unlock, err := p.lock()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.lock(); err == nil {
		t.Error("two runs have the lock")
	}
	unlock()
	p.resumed = new(journal)
	if _, err := p.lock(); err == nil {
		t.Error("a run resumes one that has finished")
	}
}
