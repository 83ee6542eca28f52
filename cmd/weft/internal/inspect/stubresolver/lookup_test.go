package stubresolver

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// serve starts a DNS server on the loopback, and returns its address. It answers other names with rcode.
func serve(t *testing.T, rcode int, records ...string) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetRcode(query, rcode)
		for _, text := range records {
			r, _ := dns.NewRR(text)
			if q := query.Question[0]; r.Header().Name == q.Name && r.Header().Rrtype == q.Qtype {
				reply.Rcode = dns.RcodeSuccess
				reply.Answer = append(reply.Answer, r)
			}
		}
		_ = w.WriteMsg(reply)
	})
	go func() { _ = dns.ActivateAndServe(nil, conn, handler) }()
	return conn.LocalAddr().String()
}

func TestLookupFollowsHostsFileSearchListAndServerOrder(t *testing.T) {
	servers := map[string]string{
		"192.0.2.1:53": serve(t, dns.RcodeNameError, "db. A 10.0.0.2", "db. AAAA fd00::2", "db.lan. A 10.0.0.3", "six. AAAA fd00::6"),
		"192.0.2.2:53": serve(t, dns.RcodeServerFailure),
		"192.0.2.3:53": serve(t, dns.RcodeNameError),
	}
	dial := func(to netip.AddrPort) (net.Conn, error) {
		if at, ok := servers[to.String()]; ok {
			return net.Dial("udp", at)
		}
		return nil, errors.New("no route")
	}
	const good, failing, empty, absent = "nameserver 192.0.2.1\n", "nameserver 192.0.2.2\n", "nameserver 192.0.2.3\n", "nameserver 192.0.2.4\n"
	for _, c := range []struct {
		hosts, resolvConf, name string
		v6                      bool
		want                    string
	}{
		{"10.0.0.9 other # db", good, "db", false, "{in DNS [10.0.0.2]}"},
		{"fd00::9%x db\n10.0.0.9 other DB", good, "db", false, "{in /etc/hosts [10.0.0.9 fd00::9]}"},
		{"", good, "db", true, "{in DNS [fd00::2]}"},
		{"", good, "six", false, "{in DNS [fd00::6]}"},
		{"", good + "search lan", "db", false, "{in DNS [10.0.0.3]}"},
		{"", good + "search lan\noptions ndots:0", "db", false, "{in DNS [10.0.0.2]}"},
		{"", good + "search .", "db", false, "{in DNS [10.0.0.2]}"},
		{"", absent + failing + good, "db", false, "{in DNS [10.0.0.2]}"},
		{"", empty + good, "db", false, "{not found []}"},
		{"", failing, "db", false, "{server failure []}"},
		{"", absent + absent + absent + good, "db", false, "{no reply []}"},
	} {
		config, err := Read(writeFile(t, c.hosts), writeFile(t, c.resolvConf))
		if err != nil {
			t.Fatal(err)
		}
		got := config.Lookup(t.Context(), Query{Name: c.name, IPv6: c.v6, Timeout: waittest.Timeout, Dial: dial})
		if fmt.Sprint(got) != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestUpstreamsOmitServersThatDockerQueriesFromTheHost(t *testing.T) {
	c, err := Read(writeFile(t, ""), writeFile(t, "nameserver 127.0.0.11\n# ExtServers: [host(127.0.0.53) 10.0.0.1]\n"))
	if err != nil || fmt.Sprint(c.Upstreams) != "[10.0.0.1]" {
		t.Error(c.Upstreams, err)
	}
}

func TestMissingUpstreamsAreReadFromDockersComments(t *testing.T) {
	for comments, want := range map[string]bool{
		"# NO EXTERNAL NAMESERVERS DEFINED\n":                                      true,
		"# Used default nameservers.\n# ExtServers: [host(127.0.0.1) host(::1)]\n": true,
		"# Used default nameservers.\n# ExtServers: [8.8.8.8 8.8.4.4]\n":           false,
		"# ExtServers: [host(127.0.0.1)]\n":                                        false,
	} {
		c, err := ReadResolvConf(writeFile(t, "nameserver 127.0.0.11\n"+comments))
		if err != nil || c.NoUpstreams != want {
			t.Errorf("%q: got %t, %v", comments, c.NoUpstreams, err)
		}
	}
}

func TestReadRejectsLargeAndIrregularFiles(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{fifo, t.TempDir(), writeFile(t, strings.Repeat("#", maxFileSize+1))} {
		if _, err := Read(path, writeFile(t, "")); err == nil {
			t.Errorf("%s was read", path)
		}
	}
}

func TestFilesOfProcAreNotRead(t *testing.T) {
	if text, err := ReadRegularFile("/proc/self/comm"); text != "" || err != nil {
		t.Errorf("got %q, %v", text, err)
	}
}
