package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// weft set and weft install work only for a managed plugin. This covers each way in which advice reaches the user.
func TestServiceIsNotAdvisedCommandsOfManagedPlugin(t *testing.T) {
	t.Parallel()
	ns := netnstest.New(t)
	p := servetest.StartIn(t, ns, t.TempDir(), "GRACE=soon", "HISTORY=0")
	socket := awaitAdminSocket(t, p)
	refusal := func(options string) string {
		_, reply := p.Call(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.generic":`+options+`},`+
			`"IPv4Data":[{"AddressSpace":"l","Pool":"10.99.0.0/24","Gateway":"10.99.0.1/24"}],"IPv6Data":[]}`)
		return fmt.Sprint(reply["Err"])
	}
	output := func(args ...string) string {
		_, out, errs := weftIn(t, ns, append(args, "--socket", socket)...)
		return out + errs
	}
	for _, c := range []struct{ got, want string }{
		{refusal(`{"dns":"true"}`), "the service cannot get Docker's socket"},
		{refusal(`{"LOG_LEVEL":"debug"}`), "set LOG_LEVEL=debug in /etc/default/weft"},
		{output("doctor"), "GRACE=VALUE in /etc/default/weft"},
		{output("address", "history", "10.99.0.2"), "set HISTORY=720h in /etc/default/weft"},
	} {
		if !strings.Contains(c.got, c.want) || strings.Contains(c.got, "weft set ") || strings.Contains(c.got, "--docker-socket") {
			t.Errorf("want %q, and no command for a managed plugin:\n%s", c.want, c.got)
		}
	}
}
