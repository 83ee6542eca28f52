package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/input/inputtest"
)

func TestInvalidSettingsFallBackToSafeValues(t *testing.T) {
	const century = 100 * 365 * 24 * time.Hour
	for _, value := range []string{"3x", "90", "6M", "59s", "-1h", "never"} {
		keep, err := settingsFrom(t, map[string]string{"HISTORY": value}).historyTime()
		if err == nil || keep < century {
			t.Errorf("HISTORY=%s keeps history for %v, with the error %v", value, keep, err)
		}
	}
	if s := settingsFrom(t, map[string]string{"FORWARD_GUARD": "of"}); s.guard == "off" {
		t.Error("a mistyped FORWARD_GUARD turns the guard off")
	}
	grace, err := settingsFrom(t, map[string]string{"GRACE": "10ms"}).graceTime()
	if err == nil || grace != defaultGrace {
		t.Errorf("GRACE=10ms: %v, %v", grace, err)
	}
}

func TestSettingWarningsNameTheCause(t *testing.T) {
	for setting, cause := range map[string]string{
		"HISTORY=720h # a month":    "the comment is part of the value",
		`HISTORY="720h"`:            "the quotes are part of the value",
		"HISTORY=6M":                "minutes or months",
		"GRACE=“10m”":               "smart quote",
		"POOLS=10.300.0.0/16":       `"10.300.0.0/16": not a subnet`,
		"POOLS=10.30.0.0/16":        ": no size",
		"PEERS=host2,192.168.1":     `"192.168.1" is not an IP address`,
		"PEERS=192.168.1.256:7947":  `"192.168.1.256" is not an IP address`,
		"PEERS=host2;host3":         "commas between them",
		"PEERS=192.168.1.13-11":     "ends before it begins",
		"PEERS=192.168.1.11–13":     "typographic dash",
		"PEERS=fd00::1-fd00::1:0:0": "of at most 256",
		"UNDERLAY=192.168.1.x":      "not an IP address",
	} {
		name, value, _ := strings.Cut(setting, "=")
		s := settingsFrom(t, map[string]string{name: value})
		said := strings.Join(s.warnings(), "\n")
		if !strings.Contains(said, cause) {
			t.Errorf("%s: got %q, want %q", setting, said, cause)
		}
	}
}

func TestSettingsErrorSaysWhereToCorrectThem(t *testing.T) {
	for managed, want := range map[bool]string{true: "weft set", false: "edit /etc/default/weft"} {
		s := settingsFrom(t, map[string]string{"SCOPE": "swarm"})
		s.managed = managed
		if err := s.check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("managed %v: got %v, want %q", managed, err, want)
		}
	}
}

func TestLinesThatSystemdIgnoresAreReported(t *testing.T) {
	saved := inputtest.Files("SECRET=sesame\n")
	header, err := os.ReadFile("../../../../contrib/systemd/weft.default")
	if err != nil {
		t.Fatal(err)
	}
	service := map[string]string{"INVOCATION_ID": "1"}
	for name, c := range map[string]struct {
		file string
		env  map[string]string
		want string
	}{
		"export":           {"# weft\nexport SECRET=sesame\n", service, "SECRET: systemd ignores line 2 of /etc/default/weft: remove the word export"},
		"BOM":              {string(saved["BOM and CRLF"]), service, "begins with a byte order mark"},
		"UTF-16":           {string(saved["UTF-16LE"]), service, "is in UTF-16"},
		"lower case":       {"secret=sesame\n", service, "in capitals"},
		"as shipped":       {"\ufeff" + string(header), service, ""},
		"no setting":       {"export HTTP_PROXY=sesame\n", service, ""},
		"set all the same": {"export SECRET=sesame\n", map[string]string{"INVOCATION_ID": "1", "SECRET": "sesame"}, ""},
		"not a service":    {"export SECRET=sesame\n", nil, ""},
	} {
		p := testProcess(c.env)
		p.Root = t.TempDir()
		path := filepath.Join(p.Root, settingsFile)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(Settings{ignoredLines: p.ignoredSettingLines()}.warnings(), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "sesame") {
			t.Errorf("%s: got %q, want %q and no password", name, got, c.want)
		}
	}
}
