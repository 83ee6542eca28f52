package hostdns

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestCheckDomain(t *testing.T) {
	for domain, want := range map[string]string{
		"backend": "", "shop_default": "", "dev.internal": "", "shop.test": "", "lab.home.arpa": "",
		"com": "com.internal", "dev": "dev.internal", "shop": "shop.internal", "za": "za.internal", "example.org": "below .org",
		"lan": "lan.internal", "local": "local.internal", "internal": "below .internal", "home.arpa": "below .arpa",
		"": "not a domain", "a b": "not a domain", "a/b": "not a domain", "a\nb.test": "not a domain", "%n.test": "not a domain",
	} {
		if err := CheckDomain(domain); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", domain, err, want)
		}
	}
}

// TestFiles: each instance finds its own domains again, and has its own address.
func TestFiles(t *testing.T) {
	root, addresses := t.TempDir(), map[string]bool{}
	for name, service := range map[string]string{"local": resolved, "second": dnsmasq} {
		in, err := datapath.InstanceOf(name)
		if err != nil {
			t.Fatal(err)
		}
		h, domains := Host{root, in}, []string{name + ".test", "store"}
		if err := os.MkdirAll(filepath.Dir(h.file(service)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(h.file(service), []byte(h.text(service, domains)), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, _ := InstanceOf(h.file(service)); !slices.Equal(h.Domains(), domains) || got != name {
			t.Errorf("%s: domains %v, instance %q", name, h.Domains(), got)
		}
		addresses[Address(in).String()] = true
	}
	if len(Files(root)) != 2 || len(addresses) != 2 || !addresses["127.101.102.116:153"] { // hosts have it in their files
		t.Errorf("files %v, addresses %v", Files(root), addresses)
	}
}
