package hostdns

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestCheckDomainRejectsPublicAndSharedDomains(t *testing.T) {
	for domain, want := range map[string]string{
		"backend": "", "shop_default": "", "dev.internal": "", "shop.test": "", "lab.home.arpa": "",
		"com": "com.internal", "dev": "dev.internal", "shop": "shop.internal", "za": "za.internal", "example.org": "below .org",
		"lan": "lan.internal", "local": "local.internal", "internal": "below .internal", "home.arpa": "below .arpa",
		"n1": "", "10": "end in a number", "1.2.3.4": "end in a number", "home.example.com": "below .test, .internal or .home.arpa",
		"": "not a domain", "a b": "not a domain", "a/b": "not a domain", "a\nb.test": "not a domain", "%n.test": "not a domain",
	} {
		if err := CheckDomain(domain); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", domain, err, want)
		}
	}
}

func TestEachInstanceHasItsOwnDomains(t *testing.T) {
	root := t.TempDir()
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
	}
	if len(Files(root)) != 2 {
		t.Errorf("files %v", Files(root))
	}
}

// manyDomains returns more domains than fit into one line of dnsmasq's configuration.
func manyDomains() (list []string) {
	for i := range 60 {
		list = append(list, fmt.Sprintf("project-%02d_default.internal", i))
	}
	return list
}

func TestDnsmasqAcceptsFile(t *testing.T) {
	program := netnstest.Program(t, "dnsmasq")
	h := Host{t.TempDir(), datapath.Instance{Name: "local"}}
	file := filepath.Join(h.Root, "weft.conf")
	if err := os.WriteFile(file, []byte(h.text(dnsmasq, manyDomains())), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), program, "--test", "--conf-file="+file).CombinedOutput(); err != nil { //nolint:gosec // the test's own file
		t.Errorf("dnsmasq: %v: %s", err, out)
	}
}

// The test uses a fake systemctl for which only dnsmasq is active.
func TestSendConfiguresDnsmasqIfHostUsesIt(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o700); err != nil { //nolint:gosec // one is a program
			t.Fatal(err)
		}
	}
	if err := os.MkdirAll(filepath.Join(root, "etc/dnsmasq.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	write("systemctl", "#!/bin/sh\n[ \"$2\" = dnsmasq ]\n")
	t.Setenv("PATH", root) // this PATH hides the machine's real systemctl
	domains := manyDomains()
	h := Host{root, datapath.Instance{Name: "local"}}
	write("etc/resolv.conf", "nameserver 192.0.2.1\n")
	if _, err := h.Send(t.Context(), domains); err == nil || !strings.Contains(err.Error(), `"nameserver 127.0.0.1"`) {
		t.Errorf("the host asks its router: %v", err)
	}
	write("etc/resolv.conf", "nameserver 127.0.0.1\n")
	file, err := h.Send(t.Context(), domains)
	if err != nil || file != h.file(dnsmasq) || !slices.Equal(h.Domains(), domains) {
		t.Fatalf("domains %v in %s: %v", h.Domains(), file, err)
	}
	second := Host{root, datapath.Instance{Name: "second"}}
	if _, err := second.Send(t.Context(), domains[:1]); err == nil || !strings.Contains(err.Error(), "--instance local --remove") {
		t.Errorf("a domain of another instance: %v", err)
	}
}
