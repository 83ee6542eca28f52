package dhcptest

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Lease is an entry in a server's lease file.
type Lease struct {
	MAC  string // only for IPv4
	Ends time.Time
}

// Leases returns the leased addresses with the ends of their leases, read from the server's lease file. The file may be
// a moment behind the server's replies.
func (s *Server) Leases() map[netip.Addr]time.Time {
	s.tb.Helper()
	ends := map[netip.Addr]time.Time{}
	for a, l := range s.LeaseFile() {
		ends[a] = l.Ends
	}
	return ends
}

// LeaseFile is like [Server.Leases], but also says who has each lease.
func (s *Server) LeaseFile() map[netip.Addr]Lease {
	s.tb.Helper()
	file := filepath.Join(s.dir, "leases")
	if s.kind == Udhcpd {
		file = s.written(file)
	}
	if s.kind == Networkd {
		file = filepath.Join(s.dir, "state/network/dhcp-server-lease", s.cfg.Link)
	}
	b, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.tb.Fatalf("read leases: %v", err)
	}
	out := map[netip.Addr]Lease{}
	switch s.kind {
	case Dnsmasq:
		dnsmasqLeases(out, string(b))
	case ISC:
		iscLeases(out, string(b))
	case Kea:
		keaLeases(out, string(b))
	case Udhcpd:
		udhcpdLeases(out, b)
	case Networkd:
		s.networkdLeases(out, b)
	}
	return out
}

// dnsmasqLeases reads lines with expiry, hardware address or IAID, address, name and client ID.
func dnsmasqLeases(out map[netip.Addr]Lease, text string) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 5 {
			continue
		}
		if a, err := netip.ParseAddr(f[2]); err == nil {
			out[a] = Lease{MAC: f[1], Ends: epoch(f[0])}
		}
	}
}

// iscLeases reads the lease declarations of dhcpd. The last declaration for an address counts.
func iscLeases(out map[netip.Addr]Lease, text string) {
	var a netip.Addr
	var active bool
	var l Lease
	for line := range strings.Lines(text) {
		f := strings.Fields(strings.NewReplacer(";", "", "\"", "").Replace(line))
		switch {
		case len(f) == 3 && (f[0] == "lease" || f[0] == "iaaddr"):
			a, _ = netip.ParseAddr(f[1])
			active, l = false, Lease{}
		case len(f) == 3 && f[0] == "binding" && f[1] == "state":
			active = f[2] == "active"
		case len(f) == 4 && f[0] == "ends":
			l.Ends, _ = time.Parse("2006/01/02 15:04:05", f[2]+" "+f[3])
		case len(f) == 3 && f[0] == "hardware":
			l.MAC = f[2]
		case len(f) == 1 && f[0] == "}" && a.IsValid():
			if active {
				out[a] = l
			} else {
				delete(out, a)
			}
			a = netip.Addr{}
		}
	}
}

// keaLeases reads comma-separated values. The last line for an address counts.
func keaLeases(out map[netip.Addr]Lease, text string) {
	var columns map[string]int
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), ",")
		if f[0] == "address" {
			columns = map[string]int{}
			for i, name := range f {
				columns[name] = i
			}
			continue
		}
		a, err := netip.ParseAddr(f[0])
		if err != nil || len(f) < len(columns) {
			continue
		}
		if f[columns["state"]] == "0" && f[columns["valid_lifetime"]] != "0" {
			out[a] = Lease{MAC: f[columns["hwaddr"]], Ends: epoch(f[columns["expire"]])}
		} else {
			delete(out, a)
		}
	}
}

// written makes udhcpd write its leases, which it otherwise does only now and then, and returns a
// complete copy, because udhcpd overwrites the file in place. If udhcpd has ended, it wrote the
// file at its end.
func (s *Server) written(file string) string {
	s.tb.Helper()
	_ = os.Remove(file + ".whole")
	if s.cmd.Process.Signal(syscall.SIGUSR1) != nil {
		return file
	}
	waittest.For(s.tb, "udhcpd writes its leases", func() error {
		_, err := os.Stat(file + ".whole")
		return err
	})
	return file + ".whole"
}

// udhcpdLeases reads the time when the file was written, then 36 bytes per lease: seconds left,
// address, MAC address, name. A declined address has no MAC address. An expired or released one has
// no time left.
func udhcpdLeases(out map[netip.Addr]Lease, b []byte) {
	if len(b) < 8 {
		return
	}
	written := time.Unix(int64(binary.BigEndian.Uint64(b)), 0).UTC()
	for b = b[8:]; len(b) >= 36; b = b[36:] {
		if left := binary.BigEndian.Uint32(b); left > 0 && [6]byte(b[8:]) != [6]byte{} {
			out[netip.AddrFrom4([4]byte(b[4:]))] = Lease{MAC: colons(b[8:14]), Ends: written.Add(time.Duration(left) * time.Second)}
		}
	}
}

func epoch(s string) time.Time {
	n, _ := strconv.ParseInt(s, 10, 64)
	return time.Unix(n, 0).UTC()
}
