package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// namedSeriesTest is a test for promtool. Its arguments are a counter and a query. Host a exports the name of its
// network, and host b only the ID.
const namedSeriesTest = `
  - interval: 15s
    input_series:
      - {series: '%[1]s{instance="a", network="f00d"}', values: "0+30x20"}
      - {series: 'weft_network_info{instance="a", network="f00d", name="shop"}', values: "1x20"}
      - {series: '%[1]s{instance="b", network="beef"}', values: "0+15x20"}
    promql_expr_test:
      - expr: %[2]q
        eval_time: 4m
        exp_samples:
          - {labels: '{instance="a", network="f00d", name="shop"}', value: 2}
          - {labels: '{instance="b", network="beef", name="beef"}', value: 1}
`

// Prometheus evaluates each of the dashboard's queries for counters of networks. They must yield Docker's name, and
// lose no network that has none.
func TestDashboardNamesNetworks(t *testing.T) {
	t.Parallel()
	promtool := netnstest.Program(t, "promtool")
	counter := regexp.MustCompile(`weft_(network|policy|egress)_\w+_total`)
	var tests []string
	for _, expr := range dashboard(t) {
		if name := counter.FindString(expr); name != "" {
			tests = append(tests, fmt.Sprintf(namedSeriesTest, name, expr))
		}
	}
	text := "tests:" + strings.Join(tests, "")
	if !strings.Contains(text, "weft_policy_refused_total") || !strings.Contains(text, "weft_network_receive_bytes_total") {
		t.Fatalf("the dashboard lacks the refusals or the traffic of networks:\n%s", text)
	}
	file := filepath.Join(t.TempDir(), "tests.yml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
