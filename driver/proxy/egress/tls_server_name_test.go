package egress

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
)

// received is a connection on which the client has finished sending.
type received struct {
	net.Conn
	io.Reader
}

func (s received) Read(b []byte) (int, error) { return s.Reader.Read(b) }

func parseHello(tb testing.TB, r io.Reader) (string, []byte, error) {
	tb.Helper()
	here, there := net.Pipe()
	tb.Cleanup(func() { _, _ = here.Close(), there.Close() })
	return readClientHello(tb.Context(), received{here, r})
}

// sized prefixes b with its length, in the given number of bytes.
func sized(size int, b ...byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b)))[4-size:], b...)
}

func extension(kind uint16, b []byte) []byte {
	return append(binary.BigEndian.AppendUint16(nil, kind), sized(2, b...)...)
}

func serverName(names ...string) []byte {
	var list []byte
	for _, n := range names {
		list = append(append(list, 0), sized(2, []byte(n)...)...)
	}
	return extension(0, sized(2, list...))
}

// clientHello returns a ClientHello, split into TLS records of at most record bytes.
func clientHello(record int, extensions ...[]byte) []byte {
	b := append([]byte{3, 3}, make([]byte, 32)...)
	b = append(b, sized(1)...)
	b = append(b, sized(2, 0x13, 1)...)
	b = append(b, sized(1, 0)...)
	all := append([][]byte{extension(43, sized(1, 3, 4)), extension(10, sized(2, 0, 29)), extension(13, sized(2, 4, 3))}, extensions...)
	b = append(b, sized(2, bytes.Join(all, nil)...)...)
	b = append([]byte{1}, sized(3, b...)...)
	var out []byte
	for len(b) > 0 {
		n := min(record, len(b))
		out = append(append(out, 22, 3, 1), sized(2, b[:n]...)...)
		b = b[n:]
	}
	return out
}

// A ClientHello yields exactly one server name, or an error. The server gets the same bytes that were read.
func TestClientHelloYieldsOneServerNameOrError(t *testing.T) {
	for what, c := range map[string]struct {
		received []byte
		want     string // the expected server name, or a part of the expected error
	}{
		"plain":            {clientHello(1<<14, serverName("Site.Example")), "site.example"},
		"in many records":  {clientHello(1, serverName("site.example")), "site.example"},
		"with data behind": {append(clientHello(99, serverName("site.example")), "early"...), "site.example"},
		"no name":          {clientHello(1 << 14), "without a server name"},
		"two names":        {clientHello(1<<14, serverName("site.example", "other.example")), "TLS"},
		"two extensions":   {clientHello(1<<14, serverName("site.example"), serverName("other.example")), "TLS"},
		"encrypted": {
			clientHello(1<<14, serverName("site.example"), extension(encryptedHello, []byte{0, 0, 1, 0, 1, 0, 0, 0, 0, 0})), "encrypted client hello",
		},
		"encrypted, malformed": {clientHello(1<<14, extension(encryptedHello, nil), serverName("site.example")), "encrypted client hello"},
		"too long":             {clientHello(1<<14, extension(21, make([]byte, 65450)), serverName("site.example")), "TLS"},
		"no TLS":               {[]byte("GET / HTTP/1.1\r\nHost: site.example\r\n\r\n"), "TLS"},
		"nothing":              {nil, "the client sent no data"},
		"half":                 {clientHello(1<<14, serverName("site.example"))[:60], "TLS"},
	} {
		for _, r := range []io.Reader{bytes.NewReader(c.received), iotest.OneByteReader(bytes.NewReader(c.received))} {
			name, heard, err := parseHello(t, r)
			if err != nil && (strings.Contains(c.want, ".") || !strings.Contains(err.Error(), c.want)) || err == nil && name != c.want {
				t.Errorf("%s: %q, %v; want %s", what, name, err, c.want)
			}
			if err == nil && !bytes.HasPrefix(c.received, heard) {
				t.Errorf("%s: heard something else", what)
			}
		}
	}
}

// No input may cause a panic, and an accepted ClientHello must have a server name.
func FuzzHello(f *testing.F) {
	f.Add(clientHello(1<<14, serverName("site.example")))
	f.Add(clientHello(7, serverName("site.example"), extension(encryptedHello, nil)))
	f.Fuzz(func(t *testing.T, b []byte) {
		name, heard, err := parseHello(t, bytes.NewReader(b))
		if err != nil {
			return
		}
		if name == "" || len(heard) > maxHelloSize || !bytes.HasPrefix(b, heard) {
			t.Errorf("%q of %d bytes", name, len(heard))
		}
	})
}
