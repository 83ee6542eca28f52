package move

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// planIn returns a plan on an engine with that data directory.
func planIn(dir string) *Plan {
	return &Plan{options: Options{Docker: docker.NewClient("")}, info: engine.Info{DockerRootDir: dir}}
}

func writeJournal(t *testing.T, data []byte) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), journalName)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// planWithJournal returns a plan for the network proxy that has read a journal.
func planWithJournal(t *testing.T, data []byte) *NetworkPlan {
	t.Helper()
	path := writeJournal(t, data)
	p := &NetworkPlan{Plan: planIn(filepath.Dir(path)), request: NetworkRequest{Network: "proxy"}}
	var err error
	if p.move, p.resumed, err = loadJournal(path); err != nil {
		t.Fatal(err)
	}
	return p
}

// The file is from a move that was killed on Docker 29. It must never change.
func TestStoredJournalIsFinished(t *testing.T) {
	data, err := os.ReadFile("testdata/journal.json")
	if err != nil {
		t.Fatal(err)
	}
	p := planWithJournal(t, data)
	if err := p.takeOver(); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if _, err := p.Run(t.Context(), steps.Runner{Out: &out, DryRun: true}); err != nil {
		t.Fatal(err)
	}
	const want = `+ docker stop dns web side
+ docker network rm -- proxy
+ docker network create -d weft:latest --ipam-driver weft:latest --subnet 172.18.0.0/16 --gateway 172.18.0.1 -o egress=engine --label owner=me --attachable -- proxy
+ docker network connect --alias resolver proxy dns
+ docker network connect --alias web --alias www proxy web
+ docker start dns web side
`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", out.String(), want)
	}
	if p.From.Driver != "bridge" || len(p.move.Probes) != 8 || len(p.move.Baseline.Replicas) != 2 {
		t.Errorf("the earlier state is incomplete: %+v", p.move)
	}
}

// The file is from an update on Docker 29, which was killed after Compose had removed a member. It must never change.
func TestStoredJournalNamesRemovedMember(t *testing.T) {
	j, _, err := loadJournal("testdata/ended-member-journal.json")
	if err != nil {
		t.Fatal(err)
	}
	if j.Stopped.IsZero() || len(j.Ended) != 1 {
		t.Fatalf("the journal is incomplete: %+v", j)
	}
	const want = "another program has removed web; to create it again, type: cd /run/shop && docker compose -f compose.yaml -p shop up -d web"
	if got := strings.Join(describeEnded(j.Ended[0], nil), "; "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The file is from a move on Docker 29 under a rule for the address of web, beside a container on the host's network.
// The move was killed before it removed the network. The file must never change.
func TestStoredJournalKeepsAddressesPathsAndOtherContainers(t *testing.T) {
	j, _, err := loadJournal("testdata/kept-addresses-journal.json")
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(j.Baseline.Networks["shared"].Kept); got != "map[db:[172.18.0.4] web:[172.18.0.3]]" {
		t.Errorf("kept addresses: %s", got)
	}
	if len(j.Others) != 1 || j.Others[0].Name != "other" {
		t.Errorf("other containers: %+v", j.Others)
	}
	if len(j.Probes) != 8 || j.Probes[4].Path.Sibling != "db" {
		t.Errorf("probes: %+v", j.Probes)
	}
}

// The file is from weft migrate --in-place on Docker 29, killed between the removals of two networks. Only its directory
// was changed. It must never change again.
func TestStoredJournalOfProjectIsFinished(t *testing.T) {
	data, err := os.ReadFile("testdata/project-journal.json")
	if err != nil {
		t.Fatal(err)
	}
	p := planWithJournal(t, data).Plan
	var out strings.Builder
	if _, err := p.Run(t.Context(), steps.Runner{Out: &out, DryRun: true}); err != nil {
		t.Fatal(err)
	}
	const want = `+ # edit compose.yaml
+ docker stop shop-app-1
+ docker stop shop-db-1
+ docker network rm -- shop_back
+ docker network rm -- shop_default
+ # have Compose create shop_back, shop_default
+ docker network connect --alias shop-db-1 --alias db shop_back shop-db-1
+ docker network connect --alias shop-app-1 --alias app shop_back shop-app-1
+ docker network connect --alias shop-app-1 --alias app shop_default shop-app-1
+ docker start shop-db-1
+ docker start shop-app-1
`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", out.String(), want)
	}
	task := p.move.Task
	if task.command("", true) != "cd /srv/shop && weft migrate --undo" || len(task.Compose.Networks) != 2 || len(p.move.Members[1].Awaits) != 1 {
		t.Errorf("the task is incomplete: %+v", p.move)
	}
}

func TestDamagedJournalIsNamed(t *testing.T) {
	for _, text := range []string{"", "{", "null", `{"From":{"Name":"proxy"}}`, `{"Networks":[null]}`, `{"Task":{},"Handover":{}}`} {
		_, _, err := loadJournal(writeJournal(t, []byte(text)))
		if !strings.Contains(fmt.Sprint(err), journalName) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestUnfinishedUndoIsFoundWithItsCommands(t *testing.T) {
	p := planWithJournal(t, []byte(`{"From":{"Name":"lan","Driver":"other"},"To":{"Name":"lan","Driver":"macvlan"}}`))
	want := Unfinished{
		Subject: "network lan", Networks: []string{"lan"}, Action: "move to Docker's macvlan driver",
		Finish: "weft migrate --network lan --undo --plugin other", Reverse: "weft migrate --network lan --plugin other",
	}
	if got, _, err := FindUnfinished(p.info.DockerRootDir); !cmp.Equal(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, found, err := FindUnfinished(t.TempDir()); found || err != nil {
		t.Errorf("without a journal: %t, %v", found, err)
	}
}

func TestSecondMoveIsLockedOut(t *testing.T) {
	dir := t.TempDir()
	first := planIn(dir)
	if err := first.lockJournal(); err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if err := planIn(dir).lockJournal(); !strings.Contains(fmt.Sprint(err), "another move") {
		t.Errorf("got %v", err)
	}
}
