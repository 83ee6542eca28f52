package pin

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/ipam"
)

// releasedJournal has every field that 1.0.0 writes of a container.
const releasedJournal = `{"Undo":false,
	"Addresses":[{"Network":"lan","Order":{"Do":"","Pool":"10.0.0.0/24","Address":"10.0.0.2","Name":"web","MAC":"02:00:00:00:00:07"}}],
	"Container":{"ID":"1","Name":"/web","Image":"sha256:ab","State":{"Running":true,"Paused":false},"Config":{"MacAddress":""},
	"HostConfig":{"AutoRemove":false,"NetworkMode":"lan"},"NetworkSettings":{"Networks":{"lan":{
		"IPAMConfig":{"IPv4Address":"","IPv6Address":"fd00::2","LinkLocalIPs":["169.254.0.2"]},
		"Aliases":["www"],"Links":["db:sql"],"DriverOpts":{"group":"a,b"},"GwPriority":3,
		"NetworkID":"lan","EndpointID":"e","IPAddress":"10.0.0.2","GlobalIPv6Address":"fd00::2","MacAddress":"02:00:00:00:00:07"}}}},
	"Sidecars":["side"]}`

func TestJournalOfReleaseIsFinished(t *testing.T) {
	o := hostWithScript(t)
	path := leaveJournal(t, o, releasedJournal)
	const detached = `{"ID": "1", "Name": "/web", "State": {"Running": true}}`
	wantTexts(t, transcript(t.Context(), t, o, "", detached, sidecarJSON), "start web side", "The earlier command is finished",
		`connect --ip 10.0.0.2 --ip6 fd00::2 --link-local-ip 169.254.0.2 --link db:sql --alias www --driver-opt '"group=a,b"' --gw-priority 3 lan web`)
	if _, err := os.Stat(path); err == nil {
		t.Error("the journal stays")
	}
}

func TestJournalHasNoSecrets(t *testing.T) {
	o := hostWithScript(t)
	web := strings.Replace(webJSON, "{}", `{"Env": ["A=secret"], "Cmd": ["secret"], "Labels": {"a": "secret"}},
		"Mounts": [{"Source": "/secret"}], "HostConfig": {"ExtraHosts": ["secret:10.0.0.9"]}`, 1)
	web = strings.Replace(web, `"Running"`, `"Error": "exec: app --password secret: not found", "Running"`, 1)
	var saved []byte
	o.Host.Send = func(context.Context, ipam.Order) (err error) {
		saved, err = os.ReadFile(filepath.Join(o.StateDir, "weft-migrate-network.json"))
		return err
	}
	transcript(t.Context(), t, o, "", web)
	if len(saved) == 0 || strings.Contains(string(saved), "secret") {
		t.Errorf("journal: %s", saved)
	}
}

func TestDamagedJournalIsReportedWithPathAndRemedy(t *testing.T) {
	for _, text := range []string{"", releasedJournal[:40], `{"Addresses":1}`} {
		o := hostWithScript(t)
		path := leaveJournal(t, o, text)
		want := "refused: " + path + ": the journal of an unfinished change is damaged; " +
			"check that your containers run and have their networks, and remove it"
		if got := transcript(t.Context(), t, o, "", webJSON); got != want {
			t.Errorf("%q:\n got %s\nwant %s", text, got, want)
		}
		if got := savedJournal(t, o); got != text {
			t.Errorf("the journal %q has become %q", text, got)
		}
	}
}

// leaveJournal writes the journal of an earlier run, and returns its path.
func leaveJournal(t *testing.T, o Options, text string) string {
	t.Helper()
	path := (&Plan{options: o}).earlierJournalPath()
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func savedJournal(t *testing.T, o Options) string {
	t.Helper()
	data, err := os.ReadFile((&Plan{options: o}).earlierJournalPath())
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
