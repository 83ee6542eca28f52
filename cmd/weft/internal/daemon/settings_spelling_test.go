package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/input/inputtest"
)

// spellingSamples has a valid value and its kind for each setting, except the passwords.
var spellingSamples = map[string]struct {
	value string
	kind  inputtest.Kind
}{
	"LOG_LEVEL":         {"debug", inputtest.Keyword},
	"LOG_FORMAT":        {"json", inputtest.Keyword},
	"POOLS":             {"10.0.0.0/8:24,fd00:1::/48:64", inputtest.List},
	"SCOPE":             {"global", inputtest.Keyword},
	"INSTANCE":          {"lab", inputtest.Plain},
	"PEERS":             {"host2,192.0.2.3:7000", inputtest.List},
	"JOIN":              {strings.Repeat("ab", 32) + "@192.0.2.1:7947", inputtest.Plain},
	"UNDERLAY":          {"eth1,eth0", inputtest.List},
	"ENCRYPT":           {"true", inputtest.Bool},
	"GRACE":             {"48h", inputtest.Duration},
	"HISTORY":           {"2160h", inputtest.Duration},
	"GOSSIP_PORT":       {"7000", inputtest.Plain},
	"FORWARD_GUARD":     {"false", inputtest.Bool},
	"HOST_BINDING":      {"127.0.0.1", inputtest.Plain},
	"HOST_FIREWALL":     {"true", inputtest.Bool},
	"DNS_DEFAULT_ROUTE": {"true", inputtest.Bool},
	"METRICS":           {":9793", inputtest.Plain},
	"STORE":             {"etcd://host2:2379,host3", inputtest.List},
	"STORE_CA":          {"CA.pem", inputtest.Plain},
	"STORE_CERT":        {"Host.pem", inputtest.Plain},
	"STORE_KEY":         {"Host.key", inputtest.Plain},
	"STORE_USER":        {"Weft", inputtest.Plain},
}

// meaningOfSetting returns, as text, the parsed settings and the warnings for an environment with one setting.
func meaningOfSetting(t *testing.T, name, value string) string {
	t.Helper()
	s := settingsFrom(t, map[string]string{name: value})
	if err := s.check(); err != nil {
		t.Errorf("%s=%q: %v", name, value, err)
	}
	warnings := s.warnings()
	grace, _ := s.graceTime()
	history, _ := s.historyTime()
	s.grace, s.history = grace.String(), history.String()
	return fmt.Sprintf("%+v %q", s, warnings)
}

func TestEverySettingTakesEverySpelling(t *testing.T) {
	for name := range settingNames() {
		if name == "SECRET" || name == "STORE_PASSWORD" {
			continue
		}
		sample, ok := spellingSamples[name]
		want := meaningOfSetting(t, name, sample.value)
		if !ok || want == meaningOfSetting(t, name, "") {
			t.Errorf("%s needs a sample that differs from its default", name)
		}
		for _, spelling := range inputtest.Values(sample.value, sample.kind) {
			if got := meaningOfSetting(t, name, spelling); got != want {
				t.Errorf("%s=%q:\n got %s\nwant %s", name, spelling, got, want)
			}
		}
	}
}

func TestSettingsAcceptAddressRangesAndOff(t *testing.T) {
	for _, c := range []struct{ name, typed, means string }{
		{"PEERS", "192.0.2.11-13, host-4", "192.0.2.11,192.0.2.12,192.0.2.13,host-4"},
		{"PEERS", "fd00::1 - fd00::2", "fd00::1,fd00::2"},
		{"STORE", "ETCDS://a:2379/, etcds://b", "etcds://a:2379,b"},
		{"ENCRYPT", "IPsec", "ipsec"},
		{"HISTORY", "off", "0"},
		{"METRICS", "Off", ""},
	} {
		got, want := meaningOfSetting(t, c.name, c.typed), meaningOfSetting(t, c.name, c.means)
		if got != want {
			t.Errorf("%s=%q:\n got %s\nwant %s", c.name, c.typed, got, want)
		}
	}
}

func TestPasswordSettingsKeepTheirBytes(t *testing.T) {
	const password = "\ufeff Pass, Word # 1\r\n"
	s := settingsFrom(t, map[string]string{"SECRET": password, "STORE_PASSWORD": password})
	if s.secret != password || s.store.Password != password {
		t.Errorf("SECRET=%q, STORE_PASSWORD=%q", s.secret, s.store.Password)
	}
}
