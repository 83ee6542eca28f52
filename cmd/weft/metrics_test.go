package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const contrib = "../../contrib/prometheus/"

// metricsServer is the URL of a plugin with --metrics :9793, in its network namespace.
const metricsServer = "http://127.0.0.1:9793"

// httpGet requests a URL in a network namespace, without the proxy of the environment.
func httpGet(ns *netnstest.NS, url string) (string, error) {
	return ns.Output("busybox", "wget", "-q", "-Y", "off", "-O", "-", url)
}

// awaitMetrics returns the metrics once they contain a text.
func awaitMetrics(t *testing.T, ns *netnstest.NS, text string) (metrics string) {
	t.Helper()
	waittest.For(t, "the metrics have "+text, func() (err error) {
		metrics, err = httpGet(ns, metricsServer+"/metrics")
		if err == nil && !strings.Contains(metrics, text) {
			err = errors.New("they lack it")
		}
		return err
	})
	return metrics
}

// TestPrometheusScrapesPluginAndFiresAlert has a real Prometheus scrape a real plugin with the configuration in contrib. The
// parent of a network is deleted and calls fail, and the alerts for that have to fire.
func TestPrometheusScrapesPluginAndFiresAlert(t *testing.T) {
	t.Parallel()
	promtool := netnstest.Program(t, "promtool")
	ns := netnstest.Enter(t)
	ns.Exec("sh", "-ec", "ip link set lo up; ip link add lan0 type veth peer name lan1; "+
		"ip link set lan0 up; ip link set lan1 up; ip addr add 10.8.0.1/24 dev lan0")
	p := servetest.StartHere(t, "--metrics", ":9793")
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{},"IPv4Data":[{"Pool":"10.99.0.0/24","Gateway":"10.99.0.1/24"}]}`)
	p.Must(t, "NetworkDriver.CreateEndpoint", `{"NetworkID":"`+netID+`","EndpointID":"`+epID+`","Interface":{"Address":"10.99.0.2/24"},"Options":{}}`)
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"lan","Options":{"com.docker.network.generic":{"mode":"macvlan","parent":"lan0"}},`+
		`"IPv4Data":[{"Pool":"10.8.0.0/24","Gateway":"10.8.0.2/24"}]}`)
	if status, _ := p.Call(t, "NetworkDriver.CreateEndpoint", `{"NetworkID":"none"}`); status == 200 {
		t.Error("an endpoint without a network")
	}
	for range 6 { // These calls fail before the first scrape.
		p.Call(t, "NetworkDriver.Join", `{"NetworkID":"none"}`)
	}
	awaitMetrics(t, ns, `weft_call_duration_seconds_count{call="NetworkDriver.Join",result="failed"} 6`)
	dir := prometheus(t, ns)
	get := func(url string) string {
		t.Helper()
		body, err := httpGet(ns, url)
		if err != nil {
			t.Fatalf("%s: %v: %s", url, err, body)
		}
		return body
	}

	// The plugin counts a call after it has responded, so the test waits until the last call is counted.
	const failedCall = `weft_call_duration_seconds_count{call="NetworkDriver.CreateEndpoint",result="failed"} 1`
	scrape := awaitMetrics(t, ns, failedCall)
	for _, want := range []string{
		`weft_serving 1`,
		`weft_network_endpoints{network="f00df00df00d",mode="bridge",link="wfbf00df00df00d",subnets="10.99.0.0/24"} 1`,
		`weft_endpoints{state="up"} 1`,
		`weft_call_duration_seconds_count{call="NetworkDriver.CreateNetwork",result="ok"} 2`,
		failedCall,
	} {
		if !strings.Contains(scrape, want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if data := get(metricsServer + "/data"); !strings.Contains(data, `"f00df00df00d`) || !strings.Contains(data, `"receivedBytes":`) {
		t.Errorf("the page shows no network or no traffic: %s", data)
	}
	check := exec.Command(promtool, "check", "metrics")
	check.Stdin = strings.NewReader(scrape)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("promtool check metrics: %v\n%s", err, out)
	}

	ns.Exec("ip", "link", "del", "lan0")
	for name, label := range map[string]string{"WeftContainersCut": `code="network-cut"`, "WeftCallsFail": `call="NetworkDriver.Join"`} {
		waittest.For(t, name+" fires", func() error {
			fires := fmt.Sprintf(`ALERTS{alertname=%q,%s,alertstate="firing"}`, name, label)
			alerts, err := httpGet(ns, "http://127.0.0.1:9090/api/v1/query?query="+url.QueryEscape(fires))
			if err != nil || !strings.Contains(alerts, name) {
				said, _ := os.ReadFile(filepath.Join(dir, "log"))
				return errors.Join(err, fmt.Errorf("alerts: %s\n%s", alerts, said))
			}
			return nil
		})
	}
	for _, expr := range dashboard(t) {
		if got := get("http://127.0.0.1:9090/api/v1/query?query=" + url.QueryEscape(expr)); !strings.Contains(got, `"status":"success"`) {
			t.Errorf("%s: %s", expr, got)
		}
		for _, name := range regexp.MustCompile(`weft_\w+|process_\w+|go_\w+`).FindAllString(expr, -1) {
			if !strings.Contains(scrape, "# TYPE "+strings.TrimSuffix(strings.TrimSuffix(name, "_bucket"), "_count")+" ") {
				t.Errorf("%s: there is no metric %s", expr, name)
			}
		}
	}
	p.Stop(t)
}

// prometheus starts Prometheus in ns with shortened intervals, and returns its directory.
func prometheus(t *testing.T, ns *netnstest.NS) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"prometheus.yml", "alerts.yml"} {
		b, err := os.ReadFile(contrib + name)
		if err != nil {
			t.Fatal(err)
		}
		short := regexp.MustCompile(`(for|interval): \d+[sm]`).ReplaceAll(b, []byte("$1: 1s"))
		if err := os.WriteFile(filepath.Join(dir, name), short, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(netnstest.Program(t, "prometheus"), "--config.file="+dir+"/prometheus.yml",
		"--storage.tsdb.path="+dir+"/data", "--web.listen-address=127.0.0.1:9090")
	cmd.Stdout, cmd.Stderr = log, log
	ns.Do(func() { err = cmd.Start() })
	if err != nil {
		t.Fatalf("start Prometheus: %v", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return dir
}

// dashboard returns the queries of the Grafana dashboard.
func dashboard(t *testing.T) (list []string) {
	t.Helper()
	b, err := os.ReadFile(contrib + "grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(b, &board); err != nil {
		t.Fatal(err)
	}
	for _, p := range board.Panels {
		for _, q := range p.Targets {
			list = append(list, strings.NewReplacer("$instance", ".*", "$__rate_interval", "1m").Replace(q.Expr))
		}
	}
	if len(list) < 10 {
		t.Fatalf("%d queries", len(list))
	}
	return list
}

// TestAlertRulesPassTheirPromtoolTests runs the tests of the alert rules, with their real times.
func TestAlertRulesPassTheirPromtoolTests(t *testing.T) {
	t.Parallel()
	if out, err := exec.Command(netnstest.Program(t, "promtool"), "test", "rules", contrib+"alerts_test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// While the metrics port is in use, the networks work and one log line reports the problem. Metrics are served once the
// port is free.
func TestMetricsServerRetriesWhilePortIsInUse(t *testing.T) {
	t.Parallel()
	ns := netnstest.Enter(t)
	ns.Exec("ip", "link", "set", "lo", "up")
	first := servetest.StartHere(t, "--metrics", ":9793")
	first.Must(t, "NetworkDriver.Leave", leaveNothing)
	awaitMetrics(t, ns, "weft_serving") // Wait until the first plugin has bound the port.
	second := servetest.StartHere(t, "--instance", "lab", "--metrics", ":9793")
	second.Must(t, "NetworkDriver.Leave", leaveNothing)
	const line = "127.0.0.1:9793: another program uses this port"
	waittest.Until(t, "the status says that there are no metrics", func() bool { return statusOf(t, second).Unserved != "" })
	if h := statusOf(t, second); !strings.Contains(h.Unserved, line) || len(h.Failing) > 0 || statusError(h) != nil {
		t.Errorf("status: %s, %v, %v", h.Unserved, h.Failing, statusError(h))
	}
	first.Stop(t)
	awaitMetrics(t, ns, `instance_name="lab"`)
	second.Stop(t)
	if n := strings.Count(second.Log(), line); n != 1 {
		t.Errorf("it was logged %d times", n)
	}
}
