//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestPageShowsContainersWithoutDockersSocket(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "another engine; before landing, see TestPageWorksInChromium")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "METRICS=:9793")
	e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	e.LAN.DHCPHost(t)
	typeOnHost(t, e, "weft network create lan --lan")
	typeOnHost(t, e, "weft network create shop --subnet 10.201.0.0/24")
	e.Run(t, "pihole", "--network", "lan")
	e.Run(t, "web", "--network", "shop", "-p", "8080:80")
	leased := strings.TrimSpace(e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.lan.IPAddress}}", "pihole"))
	e.Must(t, "network", "connect", "shop", "pihole")

	awaitPageData(t, e, `"noSocket":true`, `"name":"bridge 10.201.0.0/24"`, `"name":"macvlan 198.51.100.0/24"`, "8080→80",
		`"addresses":["`+leased+`"`, `"leases":[{"address":"`+leased+`","expires":"2`)
	if harness.Suite.Version.Major >= 29 { // earlier engines do not tell IPAM the names
		awaitPageData(t, e, `"name":"pihole"`, `"name":"web"`)
	}
}

// awaitPageData waits until the JSON of the web page contains all texts.
func awaitPageData(t *testing.T, e *harness.Engine, texts ...string) {
	t.Helper()
	waittest.For(t, "the page's data", func() error {
		data, err := harness.Output(e.InNet("busybox", "wget", "-Y", "off", "-qO-", "http://127.0.0.1:9793/data"))
		if err != nil {
			return err
		}
		for _, want := range texts {
			if !strings.Contains(data, want) {
				return fmt.Errorf("no %s in %s", want, data)
			}
		}
		return nil
	})
}
