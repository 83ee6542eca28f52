//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestPageShowsContainersWithoutDockersSocket(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "another engine; in make test-all, see TestPageWorksInChromium")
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

func TestPageAndMetricsShowRefusedConnections(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "another engine; in make test-all, see TestPageWorksInChromium")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket(), "METRICS=:9793")
	// With Docker's IPAM, the names of the containers can only come from the socket.
	e.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "10.201.0.0/24",
		"-o", "policy=closed", "-o", "allow=* -> * tcp 80; * -> * udp 53", "shop")
	e.Run(t, "web", "--network", "shop")
	e.Run(t, "db", "--network", "shop")
	db := e.Address(t, "db", "shop")
	e.Dials(t, "web", db, "db")
	out, _ := harness.Container{Engine: e, Name: "web"}.Probe("dial", "-timeout", "500ms", "tcp", db+":5432")
	if !strings.Contains(out, `"timeout"`) {
		t.Fatalf("the policy does not drop port 5432: %s", out)
	}

	if out, err := getFromPage(e, "/connections"); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("the connections need no token: %v: %s", err, out)
	}
	token, err := os.ReadFile(filepath.Join(e.State(t), "page-token"))
	if err != nil {
		t.Fatal(err)
	}
	withToken := func() (string, error) {
		return getFromPage(e, "/connections", "--header", "Authorization: Bearer "+strings.TrimSpace(string(token)))
	}
	awaitTexts(t, "the page's connections", withToken, `"name":"shop","recording":true`, `"name":"web"`, `"name":"db"`,
		`"service":"tcp 80","allowed":true`, `"service":"tcp 5432","allowed":false`)

	// These are the two commands that the page prints.
	weftSays(t, e, "connections --json", `"port": 5432`)
	e.WeftNetwork(t, "open")
	weftSays(t, e, "connections "+e.NetworkID(t, "open")[:12]+" --record 1h", "records since")
	awaitTexts(t, "the second recording", withToken, `"name":"open","recording":true`)

	network := `network="` + e.NetworkID(t, "shop")[:12] + `"`
	refusals := regexp.MustCompile(`\nweft_policy_refused_total\{` + network + `\} [1-9]`)
	waittest.For(t, "the metrics", func() error {
		metrics, err := getFromPage(e, "/metrics")
		if err != nil {
			return err
		}
		if !refusals.MatchString(metrics) || !strings.Contains(metrics, `weft_network_info{`+network+`,name="shop"} 1`) {
			return fmt.Errorf("no refusals or no name in %s", metrics)
		}
		return nil
	})
}

// getFromPage requests a path of a plugin with METRICS=:9793.
func getFromPage(e *harness.Engine, path string, wgetFlags ...string) (string, error) {
	return harness.Output(pageRequest(e, path, wgetFlags...))
}

// pageRequest returns the command that getFromPage runs.
func pageRequest(e *harness.Engine, path string, wgetFlags ...string) *exec.Cmd {
	command := append([]string{"busybox", "wget", "-Y", "off", "-qO-"}, wgetFlags...)
	return e.InNet(append(command, "http://127.0.0.1:9793"+path)...)
}

// awaitPageData waits until the JSON of the web page contains all texts.
func awaitPageData(t *testing.T, e *harness.Engine, texts ...string) {
	t.Helper()
	awaitTexts(t, "the page's data", func() (string, error) { return getFromPage(e, "/data") }, texts...)
}

// awaitTexts waits until the result of get contains all texts.
func awaitTexts(t *testing.T, what string, get func() (string, error), texts ...string) {
	t.Helper()
	waittest.For(t, what, func() error {
		data, err := get()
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
