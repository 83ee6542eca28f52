package join

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/weftnet/weft/internal/cluster"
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

func TestCauseSaysWhatToDo(t *testing.T) {
	for want, dialErr := range map[string]error{
		"ufw allow 7000":    os.ErrDeadlineExceeded,
		"weft status there": syscall.ECONNREFUSED,
		"UNDERLAY":          syscall.ENETUNREACH,
		"looked up":         &net.DNSError{},
		"accepts TCP":       nil,
	} {
		if got := cause("192.0.2.1:7000", nil, dialErr); !strings.Contains(got, want) {
			t.Errorf("%v: %s; want %q", dialErr, got, want)
		}
	}
}
