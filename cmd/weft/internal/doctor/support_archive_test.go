package doctor

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestMaskReplacesIdentifyingAddresses(t *testing.T) {
	for text, want := range map[string]string{
		"at 21:33:40 kernel 6.18.44 to 10.0.0.1:80 by fe80::1 and ff02::1": "at 21:33:40 kernel 6.18.44 to " +
			"10.0.0.1:80 by fe80::1 and ff02::1",
		"8.8.8.8 dev eth0 src 8.8.4.4, 8.8.8.8:53 and 8.8.8.8/32": "address-1 dev eth0 src address-2, " +
			"address-1:53 and address-1/32",
		"[2a00:1:2::3]:80 2a00:1:2::/48": "[address-1]:80 address-2/48",
		"link/ether 52:54:00:ab:CD:ef brd ff:ff:ff:ff:ff:ff 00:00:00:00:00:00": "link/ether mac-1 brd " +
			"ff:ff:ff:ff:ff:ff 00:00:00:00:00:00",
		"bridge_id 8000.52:54:0:ab:cd:EF designated_root 8000.0:0:0:0:0:0 52:54:00:ab:cd:ef": "bridge_id 8000.mac-1 " +
			"designated_root 8000.0:0:0:0:0:0 mac-1",
		"fe80::5054:ff:feab:cdef/64 on enx525400abcdef":                           "address-1/64 on interface-2",
		`{"mac":"52:54:00:ab:cd:ef","at":"2026-12-20T21:33:40.123Z"}`:             `{"mac":"mac-1","at":"2026-12-20T21:33:40.123Z"}`,
		"wlx525400abcdef wwx525400abcdef.10 relaxed":                              "interface-1 interface-2.10 relaxed",
		"weft identity adopt 000427475904f5058abeb707fe757a970c70":                "weft identity adopt duid-1",
		`"ServerDUID": "AAEAAQECAwRSVACrze8=", from a server with DUID 00010001`:  `"ServerDUID": "duid-1", from a server with DUID duid-2`,
		"33:33:ff:ab:cd:ef 33:33:00:00:00:01 01:00:5e:00:00:01 ff02::1:ffab:cdef": "mac-1 33:33:00:00:00:01 01:00:5e:00:00:01 address-2",
		"203.0.113.5.dyn.example.com, ip-203-0-113-5.example.com, ip-10-0-0-1": "address-1.dyn.example.com, " +
			"ip-address-1.example.com, ip-10-0-0-1",
		"address:203.0.113.5 address:2a00:1::2 MAC:52:54:00:ab:cd:ef address:fe80::1 at:10.0.0.1:80": "address:address-1 address:address-2 " +
			"MAC:mac-3 address:fe80::1 at:10.0.0.1:80",
		"host203.0.113.5 52:54:00:ab:cd:ef:dropped": "hostaddress-1 mac-2:dropped",
		"203.0.113.5:2379:a 2026-12-20 550e8400-e29b-41d4-a716-446655440000 a-b-c-d": "address-1:2379:a 2026-12-20 " +
			"550e8400-e29b-41d4-a716-446655440000 a-b-c-d",
	} {
		files := []File{{"a", []byte(text)}}
		Mask(files)
		if string(files[0].Text) != want {
			t.Errorf("%s\ngot  %s\nwant %s", text, files[0].Text, want)
		}
	}
	files := []File{{"a", []byte("8.8.8.8")}, {"b", []byte("9.9.9.9 8.8.8.8")}}
	Mask(files)
	if string(files[1].Text) != "address-2 address-1" {
		t.Errorf("one address has several replacements: %s", files[1].Text)
	}
}

func TestRedactURLHidesCredentials(t *testing.T) {
	for url, want := range map[string]string{
		"etcd://10.0.0.1:2379,[fd00::1]:2379": "etcd://10.0.0.1:2379,[fd00::1]:2379",
		"unix:///var/run/docker.sock":         "unix:///var/run/docker.sock",
		"etcd://root:a/b@c@10.0.0.1:2379":     "etcd://(hidden)@10.0.0.1:2379",
		`STORE="etcd://root:hunter": wrong`:   `STORE="etcd://(hidden)": wrong`,
		"http://[fd00::a]/x":                  "http://[fd00::a]/x",
		`"etcd://10.0.0.1:2379": refused, then etcd://10.0.0.2:2379 and etcd://root:hunter`: `"etcd://10.0.0.1:2379": refused, ` +
			`then etcd://10.0.0.2:2379 and etcd://(hidden)`,
		// These URLs are escaped as in JSON.
		`"STORE": "etcd://root:1\u0026hunter@10.0.0.1:2379",`: `"STORE": "etcd://(hidden)@10.0.0.1:2379",`,
		`"STORE": "etcd://root:1\"hunter@10.0.0.1:2379",`:     `"STORE": "etcd://(hidden)@10.0.0.1:2379",`,
		`"STORE": "etcd://root:1 \\hunter@10.0.0.1:2379",`:    `"STORE": "etcd://(hidden)@10.0.0.1:2379",`,
		`"error": "STORE=\"etcd://root:1\u0026hun\": wrong",`: `"error": "STORE=\"etcd://(hidden)",`,
	} {
		if got := string(urls().ReplaceAllFunc([]byte(url), redactURL)); got != want {
			t.Errorf("%s: %s, want %s", url, got, want)
		}
	}
}

// Anybody can put many URLs into a network's name. With quadratic redaction, this line would take far longer than the
// test's timeout.
func TestURLRedactionTakesLinearTime(t *testing.T) {
	t.Parallel()
	line := []byte(strings.Repeat("://a ", 400_000))
	redacted := make(chan []byte, 1)
	go func() { redacted <- urls().ReplaceAllFunc(line, redactURL) }()
	select {
	case got := <-redacted:
		if !bytes.Equal(got, line) {
			t.Errorf("%d bytes have become %d", len(line), len(got))
		}
	case <-time.After(waittest.Timeout):
		t.Error("the redaction does not end")
	}
}
