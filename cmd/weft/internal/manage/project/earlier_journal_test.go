package project

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestEarlierJournalTellsWhatRanAndWhichContainersAreDuplicates(t *testing.T) {
	enterProject(t, texts{".weft-migrate-shop.json": `{"running":["db-1"],"probes":[{"replica":"db-1","healthy":true}],
		"mounts":{"db-1":[{"Type":"volume","Name":"abc","Destination":"/data"}]},
		"baseline":{"networks":{"shop_default":{"Kept":{"db-1":["172.18.0.3"]}}}}}`})
	p := livePlan(t, "services: {db: {}, idle: {}}", nil)
	p.files.base = []string{"compose.yaml"}
	db, successor := replicaAt(t, "db", 1, ""), replicaAt(t, "db", 1, "")
	db.State.Status, db.Mounts = "exited", []engine.Mount{{Name: "abc"}}
	successor.Name, successor.State.Status, successor.Created = "0123_db", "created", db.Created.AddDate(0, 0, 1)
	p.containers = []engine.Container{successor, db, replicaAt(t, "idle", 1, "")}
	if err := p.readEarlierJournal("migrate"); err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(len(p.running()), p.earlier.duplicates, p.networksBefore()["shop_default"].Kept)
	if got != "1 [0123_db] map[shop-db-1:[172.18.0.3]]" {
		t.Errorf("running containers, duplicates and kept addresses: %s", got)
	}
	p.containers[0].Mounts = nil
	if err := p.readEarlierJournal("migrate"); !strings.Contains(fmt.Sprint(err), "still in the volume abc") {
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

func TestEarlierJournalKeepsItsChecksAndGetsTheWrittenRanges(t *testing.T) {
	enterProject(t, texts{".weft-migrate-shop.json": `{"probes":[{"replica":"db-1","healthy":true}],"baseline":{"replicas":{"db-1":{}},
		"networks":{"shop_lan":{"Name":"shop_lan","Driver":"macvlan","IPAM":{"Config":[{"Subnet":"192.0.2.0/24"}]}}}}}`})
	p := livePlan(t, `services: {db: {networks: {lan: {}}}}
networks:
  lan: {name: shop_lan, ipam: {config: [{subnet: 192.0.2.0/24, ip_range: 192.0.2.128/25, aux_addresses: {nas: 192.0.2.130}}]}}`, nil)
	p.files.base = []string{"compose.yaml"}
	p.containers = []engine.Container{replicaAt(t, "db", 1, "")}
	if err := p.readEarlierJournal("migrate"); err != nil {
		t.Fatal(err)
	}
	lan := creatable(p.networksBefore()["shop_lan"])
	p.addWrittenRanges(&lan, "lan")
	got := fmt.Sprint(p.earlier.Probes[0].Replica, sortedKeys(p.earlier.Baseline.Replicas), lan.IPAM.Config)
	if got != "shop-db-1[shop-db-1] [{192.0.2.0/24 192.0.2.128/25  map[nas:192.0.2.130]}]" {
		t.Errorf("the probe's container, the observed ones, and the subnets of a rollback: %s", got)
	}
}
