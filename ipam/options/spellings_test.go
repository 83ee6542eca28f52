package options

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/input/inputtest"
	"github.com/weftnet/weft/internal/optionspec"
)

func parseTyped(typed map[string]string) (Request, error) {
	return ParseRequest(ipam.RequestPoolRequest{AddressSpace: "weft-local", Pool: "10.0.0.0/24", Options: typed}, "h1")
}

// Each alternative spelling of an option value either means the same as the usual one and is recorded in the usual
// form, so that hosts agree, or is reported by Misreads.
func TestEveryIPAMOptionAcceptsAlternativeSpellings(t *testing.T) {
	type sample struct {
		value string
		kind  inputtest.Kind
		needs string
	}
	samples := map[string]sample{
		"space": {"blue", inputtest.Plain, ""}, First: {"true", inputtest.Bool, "space"},
		Tenant: {"red", inputtest.Plain, ""},
		Ranges: {"h1:10.0.0.200-220,h2:10.0.0.64/27", inputtest.List, ""}, "dhcp": {"h2:eth1,h1:eth0", inputtest.List, ""},
		"server": {"unix:ipam", inputtest.Plain, ""}, "server.spare": {"4", inputtest.Plain, "server"},
		"quarantine": {"5m", inputtest.Duration, ""}, "keep": {"720h", inputtest.Duration, ""}, "dhcp_timeout": {"5s", inputtest.Duration, "dhcp"},
		Fallback:    {"10.0.0.240-250,fd00::/120", inputtest.List, "dhcp"},
		"client_id": {"mac", inputtest.Keyword, "dhcp"}, "client_id.db": {"mac", inputtest.Keyword, "dhcp"},
		"hostname": {"none", inputtest.Keyword, "dhcp"}, "hostname.db": {"none", inputtest.Keyword, "dhcp"},
		"register_dns": {"true", inputtest.Bool, "dhcp"}, "vendor_class": {"weft", inputtest.Plain, "dhcp"},
		"reserve.db": {"10.0.0.20,02:42:c0:a8:01:14", inputtest.List, ""},
	}
	for _, key := range optionspec.IPAMNames() {
		if _, ok := samples[key]; !ok {
			t.Errorf("option %s has no sample", key)
		}
	}
	for key, s := range samples {
		typed := map[string]string{key: s.value}
		if s.needs != "" {
			typed[s.needs] = samples[s.needs].value
		}
		want, err := parseTyped(typed)
		if err != nil {
			t.Fatal(err)
		}
		wantRaw := want.Options.Raw
		want.Options.Raw = nil
		for _, spelling := range inputtest.Values(s.value, s.kind) {
			typed[key] = spelling
			got, err := parseTyped(typed)
			if s.kind != inputtest.List && err == nil && len(Misreads(typed, "h1")) == 0 && !maps.Equal(got.Options.Raw, wantRaw) {
				t.Errorf("%s=%q is recorded as %q", key, spelling, got.Options.Raw)
			}
			got.Options.Raw = nil
			text := s.kind == inputtest.Plain && isDHCPOption(key) || key == "client_id.db" || key == "hostname.db"
			if err != nil || !reflect.DeepEqual(got, want) && (!text || len(Misreads(typed, "h1")) == 0) {
				t.Errorf("%s=%q: got %+v, %v, want %+v", key, spelling, got, err, want)
			}
			if !isDHCPOption(key) {
				continue
			}
			endpoint := map[string]string{key: spelling}
			own, err := ParseDHCPOptions(endpoint)
			if err != nil || own != want.Options.PerContainer[""] && len(EndpointMisreads(endpoint)) == 0 {
				t.Errorf("endpoint option %s=%q: got %+v, %v", key, spelling, own, err)
			}
			if none := (DHCPOptions{}); own.Over(none) != own || none.Over(own) != own {
				t.Errorf("DHCPOptions.Over loses %s; add its field there", key)
			}
		}
	}
}

func TestAmbiguousOptionsStayAsTypedAndReported(t *testing.T) {
	for option, want := range map[string]string{
		"client_id.db=01-02-42-AB-CD-EF": "write 01:02:42:ab:cd:ef for these bytes",
		"client_id.db=1:2:42:ab":         "write 01:02:42:ab for these bytes",
		"client_id.db=0102.42ab.cdef":    "write 01:02:42:ab:cd:ef for these bytes",
		"client_id.db=0X0102AB":          "write 01:02:ab for these bytes",
		"client_id.db=MAC":               "for the keyword, write mac",
		"hostname.db=None":               "for the keyword, write none",
		"dhcp=“eth0”":                    "quote",
		"client_id.db=01:02:42:ab":       "",
		"client_id.db=db-01-02":          "",
	} {
		key, value, _ := strings.Cut(option, "=")
		typed := map[string]string{"dhcp": "eth0", key: value}
		r, err := parseTyped(typed)
		if err != nil || r.Options.Raw[key] != value {
			t.Errorf("%s is recorded as %q, %v", option, r.Options.Raw, err)
		}
		got := Misreads(typed, "h1")
		if (want == "") != (len(got) == 0) || want != "" && !strings.Contains(got[0].Error(), want) {
			t.Errorf("%s: got %v, want %q", option, got, want)
		}
	}
}
