package join

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/overlay"
)

var token = strings.Repeat("ab", cluster.KeyLen) + "@192.0.2.1:7947,[2001:db8::1]:7947"

func TestParseTokenTakesPastedOutput(t *testing.T) {
	for _, text := range []string{token, "JOIN=" + token + "\n", "\ufeff JOIN='" + token + "'\r\n", "Welcome\nJOIN=" + token + "\nKeep it secret.\n"} {
		got, err := ParseToken([]byte(text))
		if err != nil || got.String() != token {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestParseTokenRefusesPartsWithoutShowingThem(t *testing.T) {
	key, peers, _ := strings.Cut(token, "@")
	for _, text := range []string{"", key, key + "@", "@" + peers, token[2:], token + "\n" + token} {
		if _, err := ParseToken([]byte(text)); err == nil || strings.Contains(err.Error(), "abab") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestParseTokenSaysThatNoneWasGiven(t *testing.T) {
	if _, err := ParseToken([]byte("\n")); err == nil || !strings.Contains(err.Error(), "no token was given") {
		t.Errorf("got %v", err)
	}
}

func TestFailedRejoinSaysThatItMayStillTakeEffect(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "admin.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	alone := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") })}
	go func() { _ = alone.Serve(listener) }()
	t.Cleanup(func() { _ = alone.Close() })
	if _, err := Await(t.Context(), socket, overlay.JoinConfig{}, true, 0); err == nil || !strings.Contains(err.Error(), "may admit this host") {
		t.Errorf("got %v", err)
	}
}

func TestCauseAdvisesVPNBeforeAnotherUnderlay(t *testing.T) {
	got := cause("100.64.0.2:7947", nil, syscall.ENETUNREACH)
	vpn, underlay, _ := strings.Cut(got, "UNDERLAY")
	if !strings.Contains(vpn, "start the VPN") || !strings.Contains(underlay, "encryption") {
		t.Errorf("without a route: %s", got)
	}
	stopped := cluster.Warning{Peer: "this host", Reason: "no tailscale0", Remedy: "start the VPN", NoUnderlay: true}
	if got := cause("100.64.0.2:7947", []cluster.Warning{stopped}, os.ErrDeadlineExceeded); got != "no tailscale0; start the VPN" {
		t.Errorf("without the underlay: %s", got)
	}
}

func TestCauseSaysWhatToDo(t *testing.T) {
	for want, dialErr := range map[string]error{
		"7000, 4793 and 7010": os.ErrDeadlineExceeded,
		"`weft status` there": syscall.ECONNREFUSED,
		"UNDERLAY":            syscall.ENETUNREACH,
		"looked up":           &net.DNSError{},
		"accepts TCP":         nil,
	} {
		if got := cause("192.0.2.1:7000", nil, dialErr); !strings.Contains(got, want) {
			t.Errorf("%v: %s; want %q", dialErr, got, want)
		}
	}
}

func TestResultNeedsOneUDPReply(t *testing.T) {
	status := overlay.Status{Peers: []cluster.Peer{{Name: "a", NoUDPReply: true}, {Name: "b", Unheard: true}}}
	if got := resultOf(status); len(got.Hosts) != 1 || !got.OnlyTCP {
		t.Errorf("without a reply: %+v", got)
	}
	status.Peers[1].Unheard = false
	if got := resultOf(status); len(got.Hosts) != 2 || got.OnlyTCP {
		t.Errorf("with a reply: %+v", got)
	}
}

func TestOpenCommandFitsActiveFirewall(t *testing.T) {
	const add = "sudo firewall-cmd --add-port={7948/tcp,7948/udp,4793/udp,7958/udp}"
	for _, tt := range []struct {
		ufw               bool
		firewallCmd, want string
	}{
		{true, "false", "sudo ufw allow 7948 && sudo ufw allow 4793,7958/udp"},
		{false, "true", add + " && " + add + " --permanent"},
		{false, "false", ""},
	} {
		if got := PortsOf("192.0.2.1:7948").OpenCommand(t.Context(), tt.ufw, steps.Program{Name: tt.firewallCmd}); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
