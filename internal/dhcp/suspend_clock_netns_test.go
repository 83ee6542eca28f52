package dhcp

import (
	"os"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/netnstest"
)

// TestAsleep runs itself again in a time namespace whose CLOCK_BOOTTIME is an hour ahead, as after
// an hour's sleep, and passes the expected answer.
func TestAsleep(t *testing.T) {
	const answer, hour = "WEFT_TEST_ASLEEP", "3600"
	if s := os.Getenv(answer); s != "" {
		want, err := time.ParseDuration(s)
		if got := Asleep(); err != nil || (got-want).Abs() > 10*time.Minute { // the process may stall between the two clocks
			t.Errorf("asleep for %v, want %v, %v", got, want, err)
		}
		return
	}
	ns := netnstest.New(t) // it needs the same privilege
	unshare := []string{"--fork", "--time", "--boottime", hour}
	if out, err := ns.Output("unshare", append(unshare, "true")...); err != nil {
		t.Log(out)
		netnstest.Lacks(t, "time namespaces", err)
	}
	t.Setenv(answer, (Asleep() + time.Hour).String())
	ns.Exec("unshare", append(unshare, os.Args[0], "-test.run=^TestAsleep$")...)
}
